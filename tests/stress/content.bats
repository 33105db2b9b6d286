#!/usr/bin/env bats
# kill -9 of worker, master and journal in a loop under writers and readers of content: every byte read is compared with the
# model, at the end by another session, and once more after a restart of everything.
# KILLS: how often (default 12).
# run-bats: once
load ../system/lib
load cluster

: "${KILLS:=12}" "${CV_PYTHON:=$CV_ROOT/build/python/venv/bin/python}"

setup() {
    cluster_begin content
    cluster_up
}

teardown() {
    cluster_end
}

has_synced() { # THREAD LINES: after so many lines of its output
    tail -n +$(($2 + 1)) content.log | grep -x "$1 synced"
}

is_equal() {
    for name in 0 1 2 3; do c fs cat ":/$name" | cmp - "model/$name"; done
}

@test "content is right under kill loops, and what was synced is there after a restart of everything" {
    mkdir model
    CURVINE_CONFIG=$CLUSTER/curvine.yaml start content "$CV_PYTHON" "$CV_ROOT/tests/support/tools/model-twin" \
        change model / "${SEED:-1}" 999999999 --mix library --threads 4
    until_ok 30 has_synced 0 0
    for ((round = 0; round < KILLS; round++)); do
        until_ok 60 has_synced $((round % 4)) "$(wc -l <content.log)"
        case $((round % 4)) in
        0 | 2) kill_daemon worker ;;
        1) kill_daemon master ;;
        3) kill_daemon worker; kill_daemon master; kill_daemon journal ;;
        esac
        alive content
        run -0 cluster_start
    done
    stop content || { tail -n 50 content.log; false; }
    tail -n 50 content.log
    [ "$stopped" = 0 ]
    is_equal
    for daemon in worker master journal; do kill_daemon "$daemon"; done
    run -0 cluster_start
    is_equal
}
