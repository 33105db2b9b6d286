#!/usr/bin/env bats
# run-bats: 500 s, long, memory
# Every idiom of tests/support/tools/ranks, as 8 ranks on 1, 2 and 4 mounts, in each mode. SEED chooses the jitter, and ONLY the idioms.
load ../system/lib
load ../system/own-cluster
load ../system/s3
load ../system/ranks

setup_file() {
    s3_install
}

table() { # ROUNDS
    for count in 1 2 4; do ranks_on "$count" "${ROUNDS:-$1}"; done
    c fsck
}

@test "a local disk gives no other errors than the table lists" {
    "$CV_ROOT/tests/support/tools/ranks" "${ROUNDS:-20}" . 3>&-
}

@test "scratch space" {
    ranks_up scratch
    table 10
}

@test "scratch space whose directories are shared-hot" {
    CV_TEST_BOUNDS=meta_lease_holders=2 ranks_up scratch
    ranks_on 4 "${ROUNDS:-5}"
}

@test "mode fs on a bucket" {
    s3_start data
    ranks_up fs s3://data "${s3_params[@]}"
    table 5
}

@test "a bucket with --rw" {
    s3_start data
    ranks_up rw s3://data "${s3_params[@]}"
    table 2
}

@test "a directory with --rw" {
    ranks_up rw
    table 2
}
