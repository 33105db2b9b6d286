#!/usr/bin/env bats
# run-bats: 120 s, long, once
# Features crossed: tests/support/tools/model-twin works through two mounts, `cv fs` and the gateway, and a local directory says what is right. Between its
# rounds daemons are killed, a worker is drained, volumes are replaced, and the store is attached anew. rclone reads the bucket.
#
#   SEED         other histories
#   OPERATIONS   in each round
#   WITHOUT      operations of model-twin to leave out
load ../system/lib
load ../system/s3
load ../system/writeback
load model

@test "a plain directory" {
    without_store plain fs mkdir :/s
}

@test "a scratch attachment" {
    without_store scratch mount --mode scratch :/s
}

@test "mode fs on a bucket" {
    with_store fs s3 --mode fs
}

@test "mode fs on a directory" {
    with_store fs file --mode fs
}

@test "a bucket with --rw" {
    with_store rw s3 --rw --param max_staleness=1s
}

@test "a directory with --rw" {
    with_store rw file --rw --param max_staleness=1s
}

@test "scratch space in memory, while volumes come and go" {
    tiers=1
    WITHOUT+=${WITHOUT:+,}remove_and_restore # it has no trash
    without_store scratch mount --mode scratch --tier MEM,SSD :/s
}

@test "write-back to a directory, while volumes come and go" {
    tiers=1
    with_store fs file --mode fs
}
