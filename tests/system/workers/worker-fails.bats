#!/usr/bin/env bats
# One of two workers dies, hangs or fills up before the master knows: new files go to the other one.
# run-bats: 95 s
load ../lib
load ../own-cluster

two_are_up() { [ "$(c node list --json | jq '[.[] | select(.role == "worker" and .state == "up")] | length')" = 2 ]; }
has_data() { [ -n "$(find "$1"/{files,bundles} -type f -size +0 2>/dev/null)" ]; }

# The mount a writes to the worker whose process is $USED_PID. It owns $A/own.
two_workers_up() {
    local second=(cv-worker -c "$CLUSTER/curvine.yaml" -s "worker.dirs=[SSD:256MiB]$CLUSTER/second" -s worker.http_port=0
        -s "worker.socket=$CLUSTER/second.sock")
    up --capacity 256MiB
    set_master worker_down_ms "5m\n  worker_heartbeat_ms: 1m"
    "${second[@]}" format --cluster "$(c cluster status --json | jq -r .cluster)"
    start second "${second[@]}"
    until_ok 20 two_are_up
    host a
    A=$CLUSTER/a
    mkdir in "$A/own"
    for size in 100 5000 120000 3000000; do head -c $size /dev/urandom >in/$size; done
    cp in/5000 "$A/own/first"
    USED_PID=$(pid_of worker)
    ! has_data "$CLUSTER/second" || USED_PID=${started[second]}
}

arrived() { # PATH
    rm -rf out
    c fs get -r ":/$1" out
    diff -r in out
}

@test "a dead worker holds up no new file" {
    two_workers_up
    echo small >"$A/grows"
    kill -9 "$USED_PID"
    cp -r in "$A/own/in"
    cat in/120000 >>"$A/grows"
    c fs put -r --sync in :/put
    sync "$A/grows" "$A"/own/in/*
    arrived own/in
    arrived put
    c fs cat :/grows | cmp - <(echo small && cat in/120000)
}

@test "a worker that hangs holds up no new file" {
    two_workers_up
    frozen=$USED_PID && kill -STOP "$frozen"
    dd if=in/3000000 of="$A/own/late" bs=1M conv=fsync
    kill -CONT "$frozen"
    c fs cat :/own/late | cmp - in/3000000
}

# bats test_tags=long
@test "files fill both workers before a writer gets ENOSPC" {
    two_workers_up
    head -c 1000000 /dev/urandom >file
    local n=0
    while dd if=file of="$A/own/$n" bs=1M 2>error; do n=$((n + 1)); done
    grep 'No space left' error
    [ $n -gt 400 ]
    cmp file "$A/own/$((n - 1))"
}
