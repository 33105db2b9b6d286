#!/usr/bin/env bats
# Drills, and attachments that change between read-only and writable. tests/compat/makers/make-drill made the stored cluster.
# run-bats: 25 s, long, once
load ../lib
load ../../compat/cluster

@test "the last drill is known, and an attachment that has become read-only can be writable again" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/drill.tar.xz"
    config
    up
    until_ok 20 eval '{ c backup --status --json || true; } | jq -e .last_drill'
    run -1 c fs rm :/b/file
    [ "$(id -u)" = 0 ] || return 0 # the directory is root's
    until_ok 30 c mount update --rw :/b
    echo new | c fs put - :/b/new
    [ "$(cat bucket/file bucket/new | xargs)" = "content new" ]
}

@test "the check of a drill accepts the rows of every stored cluster" {
    config
    checked=0
    for stored in "$CV_ROOT"/tests/compat/stored/*.tar.xz; do
        rm -rf master
        tar --no-same-owner -xf "$stored" master 2>/dev/null || continue
        echo "$stored"
        cv-master --config curvine.yaml check
        checked=$((checked + 1))
    done
    [ "$checked" -gt 20 ]
}
