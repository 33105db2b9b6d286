#!/usr/bin/env bats
# The record of a session that has stopped renewing. tests/compat/makers/make-silent made the stored cluster.
# run-bats: 10 s, long
load ../lib
load ../../compat/cluster

teardown() {
    [ -z "${started[fuse]:-}" ] || signal_mount CONT "${started[fuse]}"
    end_started
}

@test "a stored session stays silent, and a mount is silent only while it is frozen" {
    needs_root "the stored cluster is root's"
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    tar -xf "$CV_ROOT/tests/compat/stored/silent.tar.xz"
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 10m/' curvine.yaml
    up
    has_silent_sessions 1
    mkdir mnt
    start fuse cv-fuse -c curvine.yaml :/ "$PWD/mnt"
    until_ok 20 mountpoint mnt
    seq 10000 >mnt/f
    signal_mount STOP "${started[fuse]}"
    until_ok 20 has_silent_sessions 2
    signal_mount CONT "${started[fuse]}"
    until_ok 20 has_silent_sessions 1
    printf X | dd of=mnt/f conv=notrunc,fsync # an overwrite needs a lease
    [ "$(c fs cat :/f | sed -n 1p)" = X ]
    stop fuse
}
