#!/usr/bin/env bats
# Today's worker responds CV_DEADLINE when it cannot reach its store. The clients of 0.5 must understand that.
# run-bats: 20 s, long
load ../lib
load ../own-cluster
load ../s3

setup_file() {
    s3_install
    OLD=$("$CV_ROOT/tests/compat/build-release" 1fe29778 3>&-)
    export OLD
}

old() { PATH=$OLD:$PATH "$@"; }

@test "cv and a mount of 0.5 fail while the bucket is dead, and read when it is back" {
    up --capacity 256MiB
    s3_start
    head -c 3000000 /dev/urandom >good
    s3_put bucket by-cv good
    s3_put bucket by-mount good
    c mount s3://bucket :/b "${s3_params[@]}" --param max_staleness=never --param prefetch=no
    c fs ls :/b
    old host a -s fuse.deadline_ms=3s
    s3_stop
    run -1 old c --timeout 3s fs cat :/b/by-cv
    has "no answer within --timeout"
    run -1 cat "$CLUSTER/a/b/by-mount"
    has "timed out"
    s3_restart
    old c fs cat :/b/by-cv | cmp - good
    until_ok 20 cp "$CLUSTER/a/b/by-mount" got # a busy machine may miss the short deadline
    cmp got good
}
