#!/usr/bin/env bats
# A slice of the test of growth. "make growth" runs all of it.
# It runs alone, because workers that lack processor time count as slow, and their files are then fetched again.
# run-bats: 30 s, alone
load ../lib
load ../growth

@test "idling, epochs and du --cached grow no faster than their jobs in a site that is ten times as large" {
    growth --quick
}
