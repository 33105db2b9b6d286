#!/usr/bin/env bats
# Mode fs: a job that rotates its checkpoints faster than they upload. tests/unit/meta/test_writeback_schedules.c has more schedules.
# run-bats: 30 s
load ../lib
load ../s3
load ../writeback

attach_store() {
    mkdir store
    head -c 12M /dev/urandom >shard
    c mount --mode fs "file://$PWD/store" :/s
    c mount :/s m
}

save() { # STEP
    mkdir "m/step-$1"
    cp shard "m/step-$1/a"
    cp shard "m/step-$1/b"
    echo "$1" >m/latest
    rm -rf "m/step-$(($1 - 1))"
}

# If latest is the same afterwards, nothing may have been deleted from the checkpoint that it names.
check_store() {
    named=$(cat store/latest)
    for name in a b; do
        cmp shard "store/step-$named/$name" || [ "$named" != "$(cat store/latest)" ]
    done
}

rotate_until() { # ADVANCES
    local step=1 advances=0 before=1 end=$((SECONDS + 150))
    while [ $advances -lt "$1" ]; do
        [ $SECONDS -lt $end ]
        save $((++step))
        check_store
        advances=$((advances + (named > before)))
        before=$named
        sleep 0.5 # the job's pace
    done
    c config set worker.upload_rate=0
    saved
    [ "$(cd store && echo *)" = "latest step-$step" ]
}

@test "the store always has the checkpoint that latest names, and advances while the job outruns the line" {
    capacity=512MiB up
    attach_store
    save 1
    saved
    c config set worker.upload_rate=8MiB
    rotate_until 2
}

# bats test_tags=long
@test "a job rotates in a cache of one and a half checkpoints" {
    capacity=64MiB up
    attach_store
    head -c 21M /dev/urandom >shard
    save 1
    saved
    rotate_until 2
}
