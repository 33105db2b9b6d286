#!/usr/bin/env bats
# cv health: what is wrong with a cluster, by codes that stay, each with what to do about it.
# run-bats: 30 s
load ../lib

teardown() {
    cluster_stop
    end_started
}

codes() {
    c health --json | jq -r '.[].code' | sort | tr '\n' ' '
}

daemon() {
    c local status --json | jq -r ".[] | select(.daemon == \"cv-$1\") | .pid"
}

stopped() {
    ! kill -0 "$1" 2>/dev/null
}

end_daemon() {
    local pid=$(daemon "$1")
    kill "$pid"
    until_ok 20 stopped "$pid"
}

@test "all that is wrong is listed, and gone when it is mended" {
    mkdir src
    cluster_start --capacity 1GiB
    c mount "file://$PWD/src" :/s
    run -0 c health
    [ "$output" = OK ]
    run -0 c health --json
    [ "$output" = "[]" ]
    mv src gone
    run -1 c fs ls :/s
    run -3 c health
    has "BUCKET_SILENT"
    has ":/s"
    end_daemon worker
    until_ok 30 eval '[ "$(codes)" = "BUCKET_SILENT WORKER_DOWN " ]'
    run -3 c cluster status
    has "DEGRADED: a worker is down"
    has "BUCKET_SILENT"
    [ "$(c cluster status --json | jq '.problems | length')" = 2 ]
    mv gone src
    cluster_start
    until_ok 30 eval 'c fs ls :/s && [ "$(c health)" = OK ]'
    end_daemon journal
    until_ok 30 eval 'codes | grep -q NO_LEADER'
    run -4 c health
    has "cv local up --dir"
}

@test "each code is explained" {
    run -0 cv health explain --json
    [ "$(jq '[.[] | select((.explanation | length) < 80 or (.problem | length) < 10)] | length' <<<"$output")" = 0 ]
    for code in $(jq -r '.[].code' <<<"$output"); do
        run -0 cv health explain "$code"
        has "$code ("
        [ "$(wc -L <<<"$output")" -le 80 ]
    done
    run -0 cv health explain worker_down TWO_VOTERS
    has "WORKER_DOWN (DEGRADED)"
    has "a worker is down"
    has "TWO_VOTERS ("
    run -2 cv health explain NO_SUCH
    has "cv health explain"
}
