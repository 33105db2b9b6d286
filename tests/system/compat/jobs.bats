#!/usr/bin/env bats
# What tests/compat/makers/make-level8-jobs stored opens with the programs of today.
# run-bats: 5 s
load ../lib
load ../../compat/cluster

@test "stored jobs with --everywhere go on, and reach a worker that has joined since" {
    needs_root "its files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level8-jobs.tar.xz"
    mkdir -p bucket/{flushed,logged}
    for file in bucket/{flushed,logged}/{1..4}; do seq 300000 >"$file"; done
    config
    up
    second=(-c curvine.yaml -s "worker.dirs=[SSD:64MiB]$PWD/second" -s "worker.socket=$PWD/second.sock")
    cv-worker "${second[@]}" format --cluster $CLUSTER
    start second cv-worker "${second[@]}"
    until_ok 20 grep -q 'registered with' second.log
    id=0
    for name in flushed logged; do
        id=$((id + 1))
        c refresh ":/$name"
        run ! c verify --quick --everywhere ":/$name/4"
        c jobs limit $id off
        c jobs resume $id
        c jobs watch $id
        c verify --quick --everywhere ":/$name/4"
    done
}
