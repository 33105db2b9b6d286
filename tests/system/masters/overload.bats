#!/usr/bin/env bats
# More requests than the leader can answer.
# run-bats: 15 s
load ../lib
load ../masters
load ../keys
load ../overload

@test "a flood of requests causes no election, and others are served" {
    overload 3
}
