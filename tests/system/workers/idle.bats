#!/usr/bin/env bats
# What idle workers cost the leader.
# run-bats: 15 s
load ../lib

teardown() {
    end_started
    cluster_stop
}

requests() { metric_at "$port" "curvine_master_op_seconds_count{op=\"$1\"}"; }
has_requests() { (($(requests "$1") >= $2)); }

# bats test_tags=long
@test "40 and 400 idle workers check blocks within the same budget" {
    cluster_start
    port=$(http_ports master c/*.yaml)
    for count in 40 400; do
        start "crowd$count" "$CV_TOOLS/cv-crowd" -w -f "$count" "unix:$PWD/c/run/master.sock" "$count"
        until_ok 60 grep -q ready "crowd$count.log"
        began=$SECONDS checks=$(requests blocks_check) beats=$(requests worker_heartbeat)
        until_ok 60 has_requests worker_heartbeat $((beats + 4 * count))
        until_ok 60 has_requests blocks_check $((checks + 1))
        checks=$(($(requests blocks_check) - checks))
        echo "$count workers: $checks pages in $((SECONDS - began)) s"
        ((checks <= 32 * (SECONDS - began + 3)))
        stop "crowd$count" KILL
    done
}
