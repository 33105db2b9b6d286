#!/usr/bin/env bats
# A slice of the test of growth. "make growth" runs all of it.
# run-bats: 30 s
load ../lib
load ../growth

@test "idling, epochs and du --cached grow no faster than their jobs in a site that is ten times as large" {
    growth --quick
}
