#!/usr/bin/env bats
# master.replicas is accepted, and counts as 1.
# run-bats: 4 s
load lib
load ../compat/cluster

workers_up() { c node list --json | jq -ne '[input[] | select(.role == "worker" and .state == "up")] | length == 2'; }
# Without the index: RocksDB reserves space for its log at a moment of its own.
mebibytes() { du -skc --exclude=index "$@" | awk 'END { print int($1 / 1024) }'; }

@test "with master.replicas 2 and two workers, one copy is written and the master warns" {
    config
    mkdir worker second
    local second=(cv-worker -c curvine.yaml -s "worker.dirs=[SSD:300MiB]$PWD/second" -s "worker.socket=$PWD/run/second.sock")
    cv-journal format -c curvine.yaml --cluster $CLUSTER --single --self 127.0.0.1:8996
    for daemon in cv-master cv-worker; do $daemon -c curvine.yaml format --cluster $CLUSTER; done
    "${second[@]}" format --cluster $CLUSTER
    cv-master -c curvine.yaml -s master.replicas=16 --check-config
    run -2 cv-master -c curvine.yaml -s master.replicas=17 --check-config
    up
    run ! grep master.replicas master.log
    down
    sed -i 's/^master:$/&\n  replicas: 2/' curvine.yaml
    up
    start second "${second[@]}"
    until_ok 20 workers_up
    own_root "unix:$PWD/run/master.sock"
    before=$(mebibytes worker second)
    head -c 16M /dev/urandom >data
    c fs put --sync data :/data
    c fs cat :/data | cmp - data
    written=$(($(mebibytes worker second) - before))
    [ "$written" -ge 15 ]
    [ "$written" -lt 24 ]
    grep "master.replicas is 2 and counts as 1" master.log
}
