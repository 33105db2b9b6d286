#!/usr/bin/env bats
# Today's programs refuse the daemons and clients before 0.7, and take over what those have stored.
# run-bats: 90 s, long, once, disk
load ../lib
load ../shown
load ../../compat/cluster

ADVICE="before 0.7: stop all masters, journals and workers, upgrade them all"

setup_file() {
    OLD=$("$CV_ROOT/tests/compat/build-release" 44b6f37a 3>&-)
    export OLD
}

old() { PATH=$OLD:$PATH "$@"; }

restart() { # DAEMON...
    local d
    for d; do
        stop "$d"
        start "$d" "cv-$d" --config curvine.yaml
    done
}

# A paused attachment lacks FILES new files, a renamed directory and a removal. The directory "expected" has the result.
old_cluster() { # FILES [OPTION of the master]
    local n
    config
    sed -i "s/^master:$/&\n  ${2:-}/" curvine.yaml
    mkdir -p worker store/d expected/{new,moved}
    old cv-journal format --config curvine.yaml --cluster $CLUSTER --single --self 127.0.0.1:8996
    old cv-master --config curvine.yaml format --cluster $CLUSTER
    old cv-worker --config curvine.yaml format --cluster $CLUSTER
    old up
    old own_root "unix:$PWD/run/master.sock"
    echo kept | tee store/d/file store/removed >expected/moved/file
    for ((n = 0; n < $1; n++)); do echo $n >expected/new/$n; done
    seq 100000 >expected/new/large
    old c mount --mode fs "file://$PWD/store" :/s
    old c sync pause :/s
    old c fs put -r --sync expected/new :/s/new
    old c fs mv :/s/d :/s/moved
    old c fs rm :/s/removed
    [ "$(old level)" = 12 ]
}

drains() {
    until_ok 30 has_worker
    [ ! -e store/new ]
    c sync resume :/s
    c sync flush --timeout 120s
    diff -r -x '.curvine-*' expected store
    c fs cat :/s/new/large | cmp - expected/new/large
    [ "$(level)" = 13 ]
    c fsck
}

@test "a new master says what to do about an old worker, and leaves the way back open until that is upgraded" {
    old_cluster 3
    restart journal master
    until_ok 30 grep "not serving yet.*$ADVICE" master.log
    grep "cv-worker 0.4.0 on .* refused.*$ADVICE" master.log
    run -4 c --timeout 6s fs ls :/ # longer than a migration takes
    old restart journal master
    until_ok 30 old has_worker
    [ "$(old level)" = 12 ]
    restart journal master
    until_ok 30 grep "not serving yet" master.log
    restart worker
    drains
}

@test "a new worker, cv and mount say what to do about an old master" {
    old_cluster 3
    restart worker
    until_ok 30 grep "$ADVICE" worker.log
    for command in "fs ls :/" "node list" "cluster status" health "upgrade status" "raft status"; do
        run ! c $command
        has "$ADVICE"
        echo "$output" >>printed
    done
    shown too-old printed
    CURVINE_ERRORS=json run ! c --json node list # as the chart's hook does
    has '"CV_DAEMON_TOO_OLD"'
    run -1 c --cluster "unix:$PWD/stopped.sock,unix:$PWD/run/master.sock" node list
    has "$ADVICE"
    if [ -z "$(no_fuse)" ]; then
        mkdir mnt
        run ! cv-fuse -c curvine.yaml :/ "$PWD/mnt"
        has "$ADVICE"
    fi
    restart journal master
    drains
}

# tests/unit/meta/test_meta_migration.c kills the leader after each step.
@test "a master that is killed while it migrates continues" {
    old_cluster 3000
    down
    start journal cv-journal --config curvine.yaml
    for line in "migrating the cluster" "leading in term" "leading in term"; do
        rm master.log
        CV_TEST_BOUNDS=writeback_page=2 start master cv-master --config curvine.yaml
        until_ok 30 grep -q "$line" master.log
        stop master KILL
        stop journal KILL
        start journal cv-journal --config curvine.yaml
    done
    start master cv-master --config curvine.yaml
    until_ok 60 is_migrated
    start worker cv-worker --config curvine.yaml
    drains
}

@test "a backup is migrated when it is restored" {
    old_cluster 3
    old c backup "$PWD/backup"
    down
    rm -r journal master
    c restore "$PWD/backup" --self 127.0.0.1:8996
    start journal cv-journal --config curvine.yaml
    start master cv-master --config curvine.yaml
    until_ok 30 is_migrated
    start worker cv-worker --config curvine.yaml
    drains
}

@test "a cluster of 0.6 at level 12 is migrated once it is upgraded as a whole, and refuses the clients of 0.6" {
    OLD=$("$CV_ROOT/tests/compat/build-release" 1f151523 3>&-)
    old_cluster 3 "feature_level_max: 12"
    restart journal master
    until_ok 30 grep "cv-worker 0.6.0 on .* refused.*$ADVICE" master.log
    restart worker
    until_ok 30 is_migrated
    grep "master.feature_level_max is 12 and counts as 13" master.log
    run -1 old c fs mkdir :/made
    echo "$output" >refusal
    shown old-client refusal
    grep "(cv on .*) refused: it runs a version before 0.7" master.log
    run -1 c fs stat :/made
    drains
}
