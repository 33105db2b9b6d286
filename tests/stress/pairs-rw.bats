#!/usr/bin/env bats
# run-bats: 200 s, long, once, memory
# All pairs of calls, on written files, with --rw.
load ../system/lib
load ../system/s3
load ../system/writeback
load model
load sequences

@test "written files" {
    enumerate rw --states new,inline,bundled,large
}
