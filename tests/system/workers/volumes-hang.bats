#!/usr/bin/env bats
# The volume with the worker's own files hangs.
# run-bats: 6 s
load ../lib
load ../own-cluster
load ../tiers

worker_logs() { grep -q "$1" "$CLUSTER"/log/*worker*; }

# Opening a FIFO that nobody reads waits as a dead disk does. The volume leaves service because its identity is gone.
@test "settings go on when the disk that takes their copy hangs" {
    tiers_up
    mkfifo "$CLUSTER/worker/settings.new"
    c config set log.slow_ms=7s 3>&- &
    local setter=$!
    until_ok 20 worker_logs "log.slow_ms is now 7s"
    mv "$CLUSTER/worker/identity" identity
    wait "$setter"
    until_ok 20 test -e "$CLUSTER/hdd/exports"
    c config set log.slow_ms=8s
    until_ok 20 worker_logs "log.slow_ms is now 8s"
    until_ok 20 grep -qa 8s "$CLUSTER/hdd/settings"
    : <>"$CLUSTER/worker/settings.new"
}
