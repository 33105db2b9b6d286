#!/usr/bin/env bats
# Each removal that the leader announces costs every worker a search of its index.
# run-bats: 3 s
load ../lib
load ../own-cluster

@test "workers are notified of a removed file only if it may have blocks" {
    up
    c fs mkdir :/d{1..20}
    head -c 1M /dev/urandom | c fs put - :/file
    c fs rm -r :/d{1..20}
    c fs rm :/file
    until_ok 30 eval '[ "$(worker_metric curvine_worker_dirty_bytes)" = 0 ]'
    until_ok 30 eval '[ "$(worker_metric curvine_worker_drops_total)" -gt 0 ]'
    [ "$(worker_metric curvine_worker_drops_total)" = 1 ]
}
