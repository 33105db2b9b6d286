#!/usr/bin/env bats
# A bucket, and one worker's route to it: rows of the table in sick-hosts.bash.
# run-bats: 550 s, long, once, unshare
load ../lib
load ../s3
load ../sick-hosts

@test "one worker's route to the bucket" { row route; }
@test "the bucket" { row bucket; }

@test "an idle cluster sends a bucket nothing, not even to see whether it has recovered" {
    local requests
    begin 0.1
    choose bucket
    put_in bucket refusing
    within 30 names_it BUCKET_READS_FAIL
    stop job KILL || true
    c umount "$PWD/m" # no read is left
    requests=$(wc -l <bucket.log)
    [ "$requests" -gt 30 ]
    until_ok 60 eval 'c top buckets; is_healthy'
    [ "$(wc -l <bucket.log)" = "$requests" ]
}
