#!/usr/bin/env bats
# What every command of cv promises, beyond tests/system/cli/contract.bats: its own deadline, and Ctrl-C.
load ../system/lib
load ../system/live
load ../system/contract

@test "every command ends by itself when the masters are silent" {
    contract silent
}

@test "every command that waits ends at Ctrl-C, and leaves no file" {
    contract interrupt
}

@test "Ctrl-C between any two requests leaves nothing half done" {
    c fs mkdir :/put :/cp :/mount :/bench
    c fs put "$CLUSTER/bucket/file" :/source
    contract halfway
}
