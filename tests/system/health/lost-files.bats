#!/usr/bin/env bats
# Files that have lost data stay in cv health, by path, until somebody deals with them.
# run-bats: 35 s, long
load ../lib
load ../advice
load ../own-cluster

lost() { { c health --json || true; } | jq -r '[.[] | select(.code == "DATA_LOST").subject] | sort | join(", ")'; }
lost_are() { lost && [ "$(lost)" = "$1" ]; }

put_marked() { # MARK PATH
    yes "marked-$1" | head -c 2M >"$1"
    c fs put "$1" "$2"
}

file_of() { grep -rl "marked-$1" "$CLUSTER/worker/files"; }

@test "a worker finds at its start that files are gone; they stay on show until they are deleted or written again" {
    up --capacity 256MiB
    c mount --mode scratch :/s
    c fs mkdir -p :/s/deep/er
    for name in a b c whole; do put_marked $name :/s/deep/er/$name; done
    c local down
    rm "$(file_of a)" "$(file_of b)" "$(file_of c)"
    up
    until_ok 20 lost_are ":/s/deep/er/a, :/s/deep/er/b, :/s/deep/er/c"
    run -3 c cluster status
    has "status:   DEGRADED: a file has lost data: :/s/deep/er/a, and 2 more (DATA_LOST)"
    run -3 c health
    has DATA_LOST
    [ "$(master_metric curvine_master_lost_files)" = 3 ]
    run -3 c fsck --quick --json
    [ "$(jq -r '[.findings[] | select(.kind == "DATA_MISSING").path] | sort | join(" ")' <<<"$output")" = \
        ":/s/deep/er/a :/s/deep/er/b :/s/deep/er/c" ]

    c fs mv :/s/deep :/s/moved
    c fs rm :/s/moved/er/a
    until_ok 20 lost_are ":/s/moved/er/b, :/s/moved/er/c"
    c trash restore :/s/moved/er/a
    host m
    cp b "$CLUSTER/m/s/moved/er/b" # the same inode, cut and written again
    until_ok 20 lost_are ":/s/moved/er/a, :/s/moved/er/c"
    cmp b "$CLUSTER/m/s/moved/er/b"
    obey DATA_LOST "delete it" c fs rm :/s/moved/er/a :/s/moved/er/c
    healthy
}

@test "what a reader finds outlasts the worker and the leader; cv fsck takes off the list what it has read whole" {
    up --masters 3 --capacity 256MiB
    c local down
    cp -a "$CLUSTER/worker" empty # this disk knows nothing of the file, so only a reader misses it
    up
    put_marked a :/a
    c local down
    mv "$CLUSTER/worker" full
    mv empty "$CLUSTER/worker"
    up
    run ! c fs cat :/a
    until_ok 20 lost_are :/a
    kill "$(pid_of worker)"
    until_ok 20 c raft transfer
    until_ok 20 lost_are :/a
    run -3 c fsck # it cannot ask the worker
    has NOT_CHECKED
    lost_are :/a
    c local down
    rm -r "$CLUSTER/worker"
    mv full "$CLUSTER/worker"
    up
    until_ok 20 c fsck --quick
    lost_are :/a
    c fsck :/a
    lost_are ""
}

@test "files that are given up with a dead worker are lost, and beyond the bound they are counted" {
    CV_TEST_BOUNDS=master_lost_named=2 up --capacity 256MiB
    CV_TEST_BOUNDS=master_lost_named=2 set_master worker_down_ms 3s
    for name in a b c; do put_marked $name :/$name; done
    worker=$(c node list --json | jq -r '.[] | select(.role == "worker").node')
    kill -9 "$(pid_of worker)"
    until_ok 20 eval 'c health | grep WORKER_DOWN'
    run -0 c node remove --force "$worker"
    has "its only worker is down"
    has "node resume $worker"
    lacks "local up"
    until_ok 20 lost_are ":/a, :/b, files not named here: 1"
}

@test "other users see how many files are lost, but no path" {
    needs_root "to ask as another user"
    up --capacity 256MiB
    put_marked a :/secret-name
    c local down
    rm "$(file_of a)"
    up
    until_ok 20 lost_are :/secret-name
    address=$(c node list --json | jq -r '.[] | select(.role == "master").address')
    exec {program}<"$CV_BIN/cv" # the way to it may be closed to that user
    CURVINE_KEY=$(c auth add others --role read-only) run -3 setpriv --reuid 65534 --regid 65534 --clear-groups \
        "/proc/self/fd/$program" --cluster "$address" health
    has "a file has lost data: files: 1"
    lacks secret-name
}
