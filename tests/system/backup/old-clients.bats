#!/usr/bin/env bats
# A cluster that was restored under a new id takes the address of the old master, while the old worker and programs of 0.5 still run.
# run-bats: 30 s, long
load ../lib
load ../own-cluster

setup_file() {
    OLD=$("$CV_ROOT/tests/compat/build-release" 1fe29778 3>&-)
    export OLD
}

old() { PATH=$OLD:$PATH "$@"; }

restore_at_same_address() {
    c backup b
    for daemon in master journal; do kill_daemon $daemon; done
    sed -E "/dirs?:/s#$CLUSTER/(journal|master|worker)#$PWD/new-\1#" "$CLUSTER/curvine.yaml" >new.yaml
    cp "$CLUSTER/cluster.key" .
    cv --config new.yaml restore b --json | jq -e '.cluster != .of_cluster'
    for daemon in journal master; do start $daemon cv-$daemon -c new.yaml; done
    until_ok 20 cv --config new.yaml fs ls :/
}

@test "a mount of 0.5 that kept running gets no write acknowledged" {
    up --capacity 256MiB
    old host m
    mkfifo go
    start writer python3 -c '
import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
for step in "before", "after":
    try:
        os.write(fd, b"x" * 100000)
        os.fsync(fd)
        print(step, "is acknowledged", flush=True)
    except OSError as e:
        print(step, "fails:", e, flush=True)
    open("go").read()' "$CLUSTER/m/log"
    until_ok 20 grep "before is acknowledged" writer.log
    c config set fuse.deadline_ms=3s # only saves time: the mount may not hear of it
    restore_at_same_address
    echo >go
    until_ok 90 grep after writer.log
    grep "after fails" writer.log
    until_ok 20 grep "cv-fuse.*mount again.*CV_WRONG_CLUSTER" master.log
    [ "$(cv --config new.yaml fs stat :/log --json | jq '[.] | flatten[0].size')" = 100000 ]
    signal_mount KILL "${started[m]}" # or its daemon tries to close the file until its deadline
}

@test "cv of 0.5 works although its host has recorded an incarnation of the old cluster" {
    up --capacity 256MiB
    echo "$(c cluster status --json | jq -r .cluster) 2" >heard
    restore_at_same_address
    cp heard "$CLUSTER/run/incarnation"
    echo small | old cv --config new.yaml fs put - :/f
    [ "$(old cv --config new.yaml fs cat :/f)" = small ]
}
