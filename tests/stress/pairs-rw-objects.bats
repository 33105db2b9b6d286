#!/usr/bin/env bats
# run-bats: 60 s, long, once, memory
# All pairs of calls, on imported objects, with --rw. In pairs-rw.bats they would run last, beside an idle core.
load ../system/lib
load ../system/s3
load ../system/writeback
load model
load sequences

@test "objects" {
    enumerate rw --states imported,catalog
}
