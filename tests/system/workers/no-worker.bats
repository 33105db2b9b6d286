#!/usr/bin/env bats
# No worker is up, or one that answers nothing: who reads and who loads hears it soon, and Ctrl-C ends every long command.
# run-bats: 20 s
load ../lib

setup_file() {
    PATH=${CV_BIN:-$CV_ROOT/build/bin}:$PATH
    cluster_new
    export CLUSTER
    cluster_start --capacity 256MiB
    cv local down --dir "$CLUSTER"
    # Whatever waited for its deadline would wait for an hour.
    sed -i 's/^master:/&\n  worker_heartbeat_ms: 200ms\n  worker_down_ms: 5m/' "$CLUSTER/curvine.yaml"
    printf '%s\n' fuse: '  deadline_ms: 1h' >>"$CLUSTER/curvine.yaml"
    cluster_start
    mkdir "$CLUSTER/src" "$CLUSTER/mnt" "$CLUSTER/own"
    for i in {1..20}; do head -c 100000 /dev/urandom > "$CLUSTER/src/$i"; done
    cv --dir "$CLUSTER" mount "file://$CLUSTER/src" :/data
    cv --dir "$CLUSTER" mount --mode scratch :/own
}

teardown_file() {
    PATH=${CV_BIN:-$CV_ROOT/build/bin}:$PATH
    kill -CONT "$(worker)" || true
    cluster_remove
}

worker() {
    cv local status --dir "$CLUSTER" -o json | jq '.[] | select(.daemon == "cv-worker").pid'
}

worker_down_after() { # TIME
    cv local down --force --dir "$CLUSTER"
    sed -i "s/worker_down_ms: .*/worker_down_ms: $1/" "$CLUSTER/curvine.yaml"
    cluster_start
}

is_down() {
    [ "$(c node list -o json | jq -r '.[] | select(.role == "worker").state')" = down ]
}

@test "without a worker load says so at once, a read ends with an error, and a restart is a pause" {
    [ -w /dev/fuse ] || skip "no /dev/fuse"
    c mount :/data "$CLUSTER/mnt" 3>&-
    # Back within seconds: nobody notices but by the time.
    kill -9 "$(worker)"
    start up eval 'sleep 1; cluster_start'
    cmp "$CLUSTER/mnt/1" "$CLUSTER/src/1"
    wait "${started[up]}"
    unset "started[up]"
    c umount "$CLUSTER/mnt"

    worker_down_after 4s
    c mount :/data "$CLUSTER/mnt" 3>&-
    cmp "$CLUSTER/mnt/1" "$CLUSTER/src/1"
    kill -9 "$(worker)"
    until_ok 10 is_down
    local hangs=$((40 * ${CV_PATIENCE:-1}))
    run -1 timeout $hangs cv --dir "$CLUSTER" --timeout 1h load -r :/data
    has "no worker is up"
    has "cv local up --dir $CLUSTER"
    run -1 timeout $hangs cv --dir "$CLUSTER" --timeout 1h fs put "$CLUSTER/src/3" :/own/3
    has "no worker is up"
    run -1 timeout $hangs cat "$CLUSTER/mnt/2"
    has "No route to host"
    # A write waits a little longer: the master may have just begun to lead.
    c mount :/own "$CLUSTER/own" 3>&-
    run -1 timeout $hangs cp "$CLUSTER/src/3" "$CLUSTER/own/4"
    has "No route to host"
    rm "$CLUSTER/own/4"
    c umount "$CLUSTER/own"
    grep -q CV_NO_WORKER "$CLUSTER"/log/fuse*.log
    cluster_start
    cmp "$CLUSTER/mnt/2" "$CLUSTER/src/2"
    c umount "$CLUSTER/mnt"
}

# Starts a command, waits until it has begun to wait, interrupts it. Its output is in $output.
interrupt() {
    : > command.log
    start command cv --dir "$CLUSTER" --timeout 1h "$@"
    until_ok 20 is_waiting
    [ "$2" != put ] || until_ok 20 has_unfinished_copies # before that it would end by itself, and leave nothing to tell of
    stop command INT
    [ "$stopped" = 1 ]
    output=$(<command.log)
}

# It catches the signal, and has asked the worker, which does not answer.
is_waiting() {
    local caught
    # Threads first: until the command runs, this process is a shell, which may catch the signal too.
    [ "$(ls "/proc/${started[command]}/task" | wc -l)" -gt 3 ] || return 1
    caught=$(awk '/^SigCgt/ { print $2 }' "/proc/${started[command]}/status")
    (((0x$caught & 2) != 0))
}

has_unfinished_copies() {
    c fs find :/own --name '.*.cv-*' | grep .
}

@test "Ctrl-C ends what waits for a worker that does not respond, and it says how far it got" {
    # Nothing waits for a worker that counts as down.
    worker_down_after 5m
    c fs put "$CLUSTER/src/1" :/own/1
    kill -STOP "$(worker)"
    interrupt load -r :/data
    has "load: interrupted after 0 of "
    interrupt fs get -r :/own out
    has "get: interrupted after 0 of "
    interrupt fs put -r "$CLUSTER/src" :/own/src
    has "put: interrupted after "
    has ".NAME.cv-"
    kill -CONT "$(worker)"
}

is_leaderless() {
    c cluster status | grep -q "DOWN: nobody leads"
}

@test "without its journal nobody leads, and the command that starts it is named" {
    kill -9 "$(cv local status --dir "$CLUSTER" -o json | jq '.[] | select(.daemon == "cv-journal").pid')"
    until_ok 10 is_leaderless
    run -4 c cluster status
    has "cv local up --dir $CLUSTER starts what is down"
    run -4 c --timeout 2s fs ls
    has "cv local up --dir $CLUSTER starts what is down"
    cluster_start
    c fs ls
}
