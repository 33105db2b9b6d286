#!/usr/bin/env bats
# A worker's disk and link: rows of the table in sick-hosts.bash. Who may blame a worker, and who hears of it.
# run-bats: 600 s, long, once, unshare
load ../lib
load ../s3
load ../sick-hosts

@test "a worker's disk" { row worker-disk; }
@test "the link to a worker" { row link; }

# What the alert for that code reads, at the leader.
alert_value() { # CODE
    local metric
    metric=$(grep -B2 "code: $1}" "$CV_ROOT/packaging/monitoring/alerts.yml" | grep -om1 'curvine_master_workers_[a-z_]*')
    metric_at "$(http_ports master "$CLUSTER/curvine$(leader_suffix).yaml")" "$metric"
}

top_says() { c top workers --json | jq -e --arg sick "$sick" --arg state "$1" '.. | objects | select(.name == $sick and .state == $state)'; }

all_say() { # CODE STATE
    names_it "$1" && top_says "$2" && [ "$(alert_value "$1")" = 1 ]
}

@test "one client cannot condemn a worker, but its peers can, and every tool says the same" {
    local other
    begin 0.1
    choose link
    other=$(c node list --json | jq -r --arg sick "$sick" '[.[] | select(.role == "worker" and .address != $sick)][0].address')
    c node ok-to-stop "$other"

    put_in link only-workers
    within 30 all_say LINK_TROUBLE "bad link"
    for _ in $(seq 10); do
        until_ok 30 has_progress "$(wc -l <job.log)"
        run ! names_it 'WORKER_FAILING|WORKER_SLOW'
    done
    until_ok 10 eval 'c why :/b --json | grep "health explain LINK_TROUBLE"'

    put_in link refusing
    within 30 all_say WORKER_FAILING failing
    follow_advice link refusing
    run -3 c node ok-to-stop "$other"
    has "$sick is slow or failing"
    has "files would be unreadable"

    put_in link
    until_ok 60 is_healthy
    until_ok 10 top_says ok
    [ "$(alert_value WORKER_FAILING)" = 0 ]
    until_ok 30 c node ok-to-stop "$other"
    run -1 grep -v '^ok' job.log
}

# Small requests queue behind these.
stream() { # NAME
    head -c 24M /dev/urandom >"$1"
    while dd if="$1" of="m/$1" bs=1M conv=fsync status=none && dd if="m/$1" iflag=direct bs=1M status=none | cmp - "$1"; do echo ok; done
    echo failed
}

@test "a sound cluster under jobs that never pause raises no alarm" {
    local round
    begin 0
    start stream stream large
    for round in $(seq 40); do
        until_ok 30 has_progress "$(wc -l <job.log)"
        c health || { echo "round $round"; false; }
    done
    grep -qx ok stream.log
    run -1 grep -v '^ok' job.log stream.log
}
