#!/usr/bin/env bats
# What every command of cv promises, beyond tests/bats/cli/contract.bats: its own deadline, and Ctrl-C.
load ../bats/lib
load ../bats/live
load ../bats/contract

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
