#!/usr/bin/env bats
# What tests/compat/makers/make-level7-keys stored opens with the programs of today.
# run-bats: 5 s, once
load ../lib
load ../../compat/cluster

@test "a closed cluster of feature level 7 opens with its keys, jobs and encrypted parameters" {
    needs_root "its files are root's"
    command -v xz >/dev/null || skip "needs xz"
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level7-keys.tar.xz"
    "$CV_TOOLS/cv-rows" master/rows $CLUSTER
    mv mirrored/cluster.key .
    config
    up
    c cluster status --json | jq -e '.access == "closed"'
    for name in flushed logged; do
        CURVINE_KEY_FILE=mirrored/$name.key c fs cat ":/$name/copy/file" | cmp - <(seq 3000)
        CURVINE_KEY_FILE=mirrored/$name.key c jobs list --json | jq -e 'length == 1'
        CURVINE_KEY_FILE=mirrored/$name.key run -1 c fs ls :/
        has CV_OUTSIDE_SUBTREE
        CURVINE_KEY_FILE=mirrored/revoked-$name.key run -1 c fs ls :/
        has CV_KEY_REVOKED
        c mount | grep "sealed-$name"
    done
}

@test "a cluster of feature level 9 opens with its id maps, and frees what a dead mount had open in the trash" {
    needs_root "its files are root's"
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level9-maps.tar.xz"
    "$CV_TOOLS/cv-rows" master/rows $CLUSTER
    mv mirrored/cluster.key .
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 5s/' curvine.yaml
    up
    c auth list --json | jq -e 'map(.map_users, .map_groups) | unique == ["0:100000:1000", "0:200000:10,50:300000:1"]'
    for name in flushed logged; do
        c fs stat ":/$name/file" --json | jq -e '[.owner, .group] == ["100000", "200000"]'
        CURVINE_KEY_FILE=mirrored/$name.key c fs stat ":/$name/file" --json | jq -e '.owner == "root"'
        until_ok 30 eval "c quota get :/$name --json | jq -ne 'input.files_used == 1'"
        c trash list ":/$name" | grep removed
    done
    c fsck
}

@test "level 15: each data directory says whether its daemon starts without a key" { # tests/compat/makers/make-level15
    needs_root "its files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level15.tar.xz"
    config
    run -2 timeout 20 cv-worker --config curvine.yaml
    has "a new cluster is closed"
    cp master/first-access worker
    up
    [ "$(level) $(c fs cat :/file)" = "15 fifteen" ]
}
