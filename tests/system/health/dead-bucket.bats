#!/usr/bin/env bats
# A bucket that cannot be reached is no fault of the worker, nor of the link to it.
# run-bats: 410 s, long, unshare
load ../lib
load ../masters
load ../s3
load ../hosts

setup_file() { s3_install; }

# Two rounds of reads fail. Each is longer than a complaint needs.
only_the_bucket_is_blamed() { # HOST
    s3_stop
    stop proxy
    for _ in 1 2; do
        run ! cv_on "$1" --timeout 8s fs cat :/b/f
        lacks "does not answer"
    done
    until_ok 30 eval 'cvc health | grep BUCKET_READS_FAIL'
    run cvc health
    lacks LINK_TROUBLE
    lacks WORKER_
    run -1 grep 'worker .* does not answer' w?.log
}

begin() { # WORKERS
    ATTACH=(--param max_staleness=never --param prefetch=no)
    found "$1"
    object f 3000000
    cvc fs stat :/b/f
}

@test "a client does not blame the worker on its host" {
    begin 1
    only_the_bucket_is_blamed 1
}

@test "a worker that copies a block does not blame its owner" {
    begin 2
    only_the_bucket_is_blamed $((3 - $(owner_of f)))
}

@test "a job fails the file, and does not blame the worker" {
    begin 1
    s3_stop
    stop proxy
    run ! cvc load :/b/f
    has "fetch block 0"
    lacks "data port"
}
