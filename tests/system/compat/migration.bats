#!/usr/bin/env bats
# A leader migrates a stored cluster to feature level 13 by itself. old-daemons.bats begins with running daemons.
# run-bats: 90 s, once, disk
load ../lib
load ../../compat/cluster

start_master() {
    start journal cv-journal --config curvine.yaml
    start master cv-master --config curvine.yaml
}

@test "a paused cluster is migrated without a worker, stays paused, and loses nothing" {
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/0.4-killed.tar.xz"
    config
    start_master
    until_ok 30 is_migrated
    grep 'migrating the cluster from feature level 12 to 13' master.log
    c sync status --json | jq -e '.. | objects | select(.paused? // .state? == "paused")'
    start worker cv-worker --config curvine.yaml
    until_ok 30 has_worker
    describe | comparable | diff <(comparable <"$CV_ROOT/tests/compat/stored/0.4-killed.manifest") -
    [ "$(cat mirrored/latest)" = step1 ]
    c sync resume :/back
    c sync flush
    [ "$(cat mirrored/latest mirrored/new-name | xargs)" = "step2 renamed" ]
    seq 3000 | cmp - mirrored/step2/shard
    [ "$(level)" = 13 ] # later levels still need cv upgrade finish
    c fsck
}

# bats test_tags=long
@test "every stored cluster is migrated without a worker, and has no damaged row" {
    needs_root "the stored files are root's"
    local stored migrated=0
    for stored in "$CV_ROOT"/tests/compat/stored/*.tar.xz; do
        mkdir "$BATS_TEST_TMPDIR/$((++migrated))"
        cd "$BATS_TEST_TMPDIR/$migrated"
        tar --no-same-owner -xf "$stored"
        [ -d master ] || continue
        echo "$stored"
        config
        start_master
        until_ok 30 is_migrated
        stop master
        stop journal
        cv-master --config curvine.yaml check
    done
    [ "$migrated" -gt 50 ]
}
