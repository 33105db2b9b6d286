#!/usr/bin/env bats
# The times of 2,000 sibling directories, against a local disk. SEED chooses the history.
# run-bats: 200 s, long
load ../lib
load ../gateway
load ../inventory
load ../directory-times

@test "2,000 siblings with --rw" {
    times_follow_disk "${SEED:-1}" 2000 --rw
}

@test "2,000 siblings in mode fs" {
    times_follow_disk "${SEED:-1}" 2000 --mode fs
}

@test "2,000 siblings in a read-only attachment" {
    times_follow_disk "${SEED:-1}" 2000
}
