#!/usr/bin/env bats
# The stored history and savings. tests/compat/makers/make-history made the cluster.
# run-bats: 10 s, once
load ../lib
load ../../compat/cluster

@test "stored removals, events, slow operations and savings are shown" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/history.tar.xz"
    config
    sed -i 's/^master:$/&\n  history_ms: 3650d/' curvine.yaml
    up
    c log removed --json | jq -ne 'input.removals | map([.op, .path, .new_path, .user, .program]) | .[0] == ["rename", ":/tree", ":/moved", 0, "cv"] and
        .[-1] == ["remove", ":/moved", null, 0, "cv"]'
    c log slow --json | jq -ne 'input | any(.path == ":/b/file" and .store == "file:///proc/self/cwd/bucket" and .hops.bucket >= 100)'
    until_ok 20 eval 'c log events --json | jq -ne "input | map(select(.code == \"ELECTED\")) | length == 2"'
    # Older months are dropped.
    served=$({ c cost --json && c cost --last-month --json; } | jq -s 'map(.[0] | select(.requests > 0).served) | add')
    [ "$served" = null ] || [ "$served" -ge 4194304 ]
}

# Runs the cluster on that day, and writes the costs of one attachment to costs.json.
costs_on() { # DAY [FLAG of cv cost]
    ODD_CLOCK=$(($(date -ud "$1 12:30" +%s) - $(date +%s))) LD_PRELOAD=$PWD/odd.so ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 up
    c mount update :/back --param prices=get:0.4,list:5
    c cost :/back --json "${@:2}" >costs.json
    down
}

@test "a month in which 0.5 counted no reads shows no loss, and the next month has savings" {
    needs_root "the stored cluster belongs to root"
    gcc -D_GNU_SOURCE -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_host.c"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/0.5-stopped.tar.xz"
    config
    for day in 2027-01-02 2027-01-03; do # the second leader loads the record of the first
        costs_on $day
        jq -e '., (.requests > 0 and .cost != null and .served == null and .saved == null)' costs.json
    done
    costs_on 2027-02-01 --last-month
    jq -e '., (.requests > 0 and .saved == null)' costs.json
    costs_on 2027-02-02
    jq -e '., .saved != null' costs.json
}
