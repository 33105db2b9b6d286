#!/usr/bin/env bats
# run-bats: 100 s, long, once, memory
# All pairs of calls, from each state, without a store.
load ../system/lib
load ../system/s3
load ../system/writeback
load model
load sequences

@test "a plain directory" {
    enumerate plain
}

@test "another mount truncates a file between two calls" {
    enumerate plain --length 3 --interrupted --calls append,write_small,write_large,other_truncate
}

@test "scratch space" {
    enumerate scratch
}
