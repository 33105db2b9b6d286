#!/usr/bin/env bats
# What idle workers cost the leader.
# run-bats: 20 s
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

@test "idle polls for uploads share one budget, also beside a busy attachment" {
    cluster_start
    port=$(http_ports master c/*.yaml)
    for n in {1..9}; do # simulated workers poll for the first eight
        mkdir "store$n"
        cv --dir c mount "file://$PWD/store$n" ":/s$n" --rw
    done
    start crowd "$CV_TOOLS/cv-crowd" -w "unix:$PWD/c/run/master.sock" 500
    until_ok 60 grep -q ready crowd.log
    until_ok 60 has_requests mirror_take 4000
    began=$SECONDS polls=$(requests mirror_take) beats=$(requests worker_heartbeat)
    : >empty
    for n in {1..20}; do # each upload must end the real worker's poll, which the leader holds for 9 s
        timeout 60 cv --dir c fs put empty ":/s9/$n"
        [ -e "store9/$n" ]
    done
    ((SECONDS - began < 90))
    until_ok 60 has_requests worker_heartbeat $((beats + 1500))
    polls=$(($(requests mirror_take) - polls))
    echo "$polls polls in $((SECONDS - began)) s"
    ((polls <= 4500 + 500 * (SECONDS - began + 1)))
}
