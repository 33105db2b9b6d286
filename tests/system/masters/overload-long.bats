#!/usr/bin/env bats
# More requests than the leader can answer.
# run-bats: 150 s, long, alone
load ../lib
load ../masters
load ../keys
load ../overload

@test "ten times the load for two minutes causes no election, and everybody is served" {
    overload 120
}
