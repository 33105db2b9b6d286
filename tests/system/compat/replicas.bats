#!/usr/bin/env bats
# A stored cluster with replicas opens, and its repair goes on: tests/compat/makers/make-level7-replicas made it.
# run-bats: 10 s, once
load ../lib
load ../../compat/cluster

status_is() { c scrub status --json | jq -ne "input | $1"; }

@test "stale and unsettled replicas, the pause and the last pass of the scrub are as they were stored" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level7-replicas.tar.xz"
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 5s/' curvine.yaml # the writer is gone
    up
    start second cv-worker -c curvine.yaml -s "worker.dirs=[SSD:300MiB]$PWD/mirrored" -s "worker.socket=$PWD/run/second.sock" \
        -s worker.host=second
    until_ok 30 status_is '.scrub == "paused" and .hosts == 2 and all(.workers[]; .finished != null and .checked > 0)'
    until_ok 60 status_is '.repair == "idle"'
    stop worker KILL
    seq 30000 >expected
    c fs cat :/s/whole | cmp - expected
    printf new | dd of=expected conv=notrunc status=none
    for name in stale unsettled; do c fs cat :/s/$name | cmp - expected; done
}
