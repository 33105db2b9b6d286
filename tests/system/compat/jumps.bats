#!/usr/bin/env bats
# The stored jumps of a single host's clock. tests/compat/makers/make-jumps made the cluster.
# run-bats: 15 s, once
load ../lib
load ../../compat/cluster

@test "a stored jump of the clock expires no scratch file" {
    needs_root "its directories are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/jumps.tar.xz"
    config
    up
    for ttl in 23h 22h; do # a new TTL starts a walk, and the second one follows the vote
        c mount update :/day --ttl $ttl
        c fs put curvine.yaml :/witness/file
        until_ok 30 eval 'c fs ls --json :/witness | jq -ne "input == []"'
    done
    [ "$(c fs cat :/day/file)" = young ]
}
