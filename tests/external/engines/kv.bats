#!/usr/bin/env bats
# Two LMCache processes write five times the limit of scratch space that evicts. CV_PYTHON has the packages of sdk/python/tests/long.
# run-bats: 150 s, long
load ../../system/lib
load ../../system/gateway

LIMIT=128 # MiB, and values

evicting_worker() {
    local pid port
    for pid in $(c local status -o json | jq -r '.[] | select(.daemon | startswith("cv-worker")).pid'); do
        port=$(tr '\0' '\n' <"/proc/$pid/cmdline" | grep '\.yaml$' | xargs awk '/^[a-z]/ { here = $1 == "worker:" } here && $1 == "http_port:" { print $2 }')
        [ "$(metric_at "$port" curvine_worker_evicted_files_total)" = 0 ] || echo "$pid"
    done
}

writes() { # SEED N
    CURVINE_CONFIG=$CLUSTER/curvine.yaml "${CV_PYTHON:?}" "$BATS_TEST_DIRNAME/kv_load.py" run /kv "$1" $((5 * LIMIT / 2)) >"trace$2"
}

missed() {
    [ "$(cat trace1 trace2 | grep -c miss)" -ge "$1" ]
}

begin() {
    cluster_start --masters 3 --workers 4 --capacity 128MiB
    mkdir models
    head -c 32M /dev/urandom >models/model
    c mount "file://$PWD/models" :/models
    c load -r --everywhere :/models
    c mount --mode scratch --evict ${LIMIT}MiB :/kv
    start one writes "${SEED:-1}" 1
    start two writes $((${SEED:-1} + 1)) 2
}

finish() {
    local name
    for name in one two; do
        wait "${started[$name]}"
        unset "started[$name]"
    done
    "$CV_PYTHON" "$BATS_TEST_DIRNAME/kv_load.py" judge $LIMIT trace? >&3
    until_ok 60 c load -r --check :/models # it fails while a new leader takes a dead worker for up
    [ "$(c load -r --check :/models | awk 'END { print $NF }')" = 100% ]
    run c health
    lacks DATA_
}

@test "hits are within a tenth of an exact LRU, and a cached model stays" {
    begin
    finish
    run ! grep failed trace?
}

@test "hits stay near those of an exact LRU while the worker that evicts and the leader are killed" {
    begin
    until_ok 120 missed $((2 * LIMIT))
    kill -9 "$(evicting_worker)"
    until_ok 120 missed $((3 * LIMIT))
    suffix=$(leader_suffix)
    kill_daemon "master$suffix"
    finish
}
