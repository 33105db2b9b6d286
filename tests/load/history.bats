#!/usr/bin/env bats
# A long history of write-back under failures. OPERATIONS and SEED vary it.
load ../bats/lib
load ../bats/s3
load ../bats/writeback
load history

@test "random operations under failures: the bucket ends equal to the namespace" {
    random_operations 100000 3 fs --mode fs
}
