#!/usr/bin/env bats
# run-bats: 200 s, long, once, memory
# All pairs of calls, from each state, in mode fs.
load ../system/lib
load ../system/s3
load ../system/writeback
load model
load sequences

@test "written files" {
    enumerate fs --states new,own,inline,bundled,large
}

@test "objects" {
    enumerate fs --states saved,imported,catalog
}
