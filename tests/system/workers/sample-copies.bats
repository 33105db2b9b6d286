#!/usr/bin/env bats
# Host copies of small samples: few questions where they are in vain, and local reads where they are not.
# run-bats: 15 s, unshare
load ../lib
load ../masters
load ../s3
load ../hosts

setup_file() { s3_install; }

samples() { # FILES
    files=$1
    "$CV_TOOLS/cv-epoch" link store "$files" 4
    cvc mount "file://$PWD/store" :/set --param max_staleness=1h
}

epochs() { CURVINE_CONFIG=n1/node.yaml WARM=$(($1 - 1)) on 1 "$CV_TOOLS/cv-epoch" read :/set "$files" 4 1; }
asked() { metric "$1" "op_seconds_count{op=\"$2\"}"; }

# bats test_tags=long
@test "a data set that outgrows the share for copies costs few questions, and gets no copies" {
    CACHE=64MiB found 2
    cvc config set worker.host_copy_percent=10
    until_ok 20 grep -q 'host_copy_percent is now 10' w1.log
    samples 3000
    cvc load -r :/set
    epochs 3
    echo "$(asked 1 block_keep) questions for $(asked 2 block_read) reads from the other host"
    (($(asked 1 block_keep) * 3 < $(asked 2 block_read)))
    (($(metric 1 host_copy_bytes) < 100 * 16384))
}

@test "a data set that fits the share for copies is copied within a few epochs" {
    found 2
    samples 1200
    cvc load -r :/set
    epochs 5
    before=$(asked 2 block_read)
    epochs 1
    (($(asked 2 block_read) - before < 60))
}

# bats test_tags=long
@test "what cv load --everywhere has put here is read here" {
    found 2
    samples 1200
    cvc load --everywhere -r :/set
    before=$(asked 2 block_read)
    epochs 2
    [ "$(asked 2 block_read)" = "$before" ]
}
