#!/usr/bin/env bats
# A long history of write-back under failures. OPERATIONS and SEED vary it.
load ../system/lib
load ../system/s3
load ../system/writeback
load history

@test "random operations under failures: the bucket ends equal to the namespace" {
    random_operations 100000 3 fs --mode fs
}
