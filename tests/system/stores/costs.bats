#!/usr/bin/env bats
# What a cluster asks of its stores: cv cost, budgets, and listings that go on after a restart.
# run-bats: 15 s

load ../lib
load ../mock
load ../advice
load ../s3

setup_file() {
    s3_install
}

teardown() {
    cluster_stop
    end_started
}

export CLUSTER_TIMEOUT=$((30 * ${CV_PATIENCE:-1}))s
cost_is() { c cost :/s --json | jq -ne "input | $1"; }

@test "cv cost counts what the store received, keeps it over a restart, and a budget warns" {
    s3_start data
    head -c 100000 /dev/urandom | s3_put data file -
    s3_proxy --method GET --path /file --status 503 --count 2
    cluster_start --capacity 1GiB
    c mount s3://data :/s --param endpoint="$s3_proxy_endpoint" "${s3_params[@]:2}"
    run -1 c fs stat :/s/none
    c fs cat :/s/file >got
    until_ok 20 cost_is '.verbs[0] | .verb == "GET" and .ok == 1 and .throttled == 2'
    cost_is ".verbs[1] | .missing >= 1 and .ok + .missing == $(grep -c ^HEAD proxy.log)"
    cost_is '.downloaded >= 100000 and .downloaded < 110000 and .cost == null'
    run -2 c mount update :/s --param prices=get:0,5
    has "cv help cost"
    c mount update :/s --param prices=get:2500 --param budget=2
    cv local down --dir c
    cluster_start
    cost_is '.cost == 2.5 and .budget == 2'
    run -3 c health
    has OVER_BUDGET
    has "an attachment has cost more than its budget"
    has "2.50 of 2.00"
    mend OVER_BUDGET
    healthy
    c cost --last-month --json | jq -e '.[0].requests == 0'
    run -1 c cost :/nowhere
    c umount --yes :/s
    c mount s3://data :/s "${s3_params[@]}"
    cost_is '.throttled == 0'
}

has_imported() { [ "$(c cluster status --json | jq '.. | .inodes? // empty' | head -n 1)" -gt "$1" ]; }

# The store holds back the keys from 21000 on, until the cluster has restarted. There is one bookmark, and names after it.
interrupt_listing() { # STALENESS KEYS-AFTERWARDS
    seq -f %08g 0 21999 >keys
    echo 00021000 >hold
    mock_start many --objects keys
    CV_TEST_BOUNDS=master_bookmark_names=12000 cluster_start --capacity 1GiB
    c mount s3://data :/s -p endpoint="$s3_endpoint" -p max_staleness="$1"
    start ls cv --dir c --timeout 10m fs ls -1 :/s
    until_ok 60 has_imported 17000
    stop ls KILL
    cv local down --force --dir c
    sed -i "$2q" keys
    rm hold
    cluster_start
    : >many.log
    c fs ls -1 :/s | diff - keys
    grep 'prefix=[ &]' many.log | grep -v 'max-keys=1&' >pages
}

@test "a listing goes on at its bookmark after a restart" {
    interrupt_listing 1h 22000
    run -1 grep 'from 00000000' pages
}

# bats test_tags=long
@test "a listing starts over when keys have gone meanwhile" {
    interrupt_listing 1h 1500
}

# bats test_tags=long
@test "a listing does not use a bookmark that is older than max_staleness" {
    interrupt_listing 0 1500
    head -n 1 pages | grep 'from 00000000'
}
