#!/usr/bin/env bats
# What every command of cv promises. The table is contract.txt; tests/support/tools/contract says what each check does.
# The checks that take longer: tests/stress/contract.bats.
# run-bats: 55 s
load ../lib
load ../live
load ../contract

@test "every command has help with an example, a manual page and completion, and exits 2 on a wrong option" {
    contract help
}

@test "every command has its exit status, and its JSON has all recorded fields" {
    if [ -n "${RECORD:-}" ]; then contract record; else contract json; fi
}

@test "every command ends at --timeout when the master falls silent" {
    contract timeout
}
