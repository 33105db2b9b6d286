#!/usr/bin/env bats
# Three masters: whoever leads is killed, stopped and told to stop, journal, master and both by turns, under 40 clients that
# share their names, and under a mount. No client may see an error that a file system cannot give, nothing acknowledged may
# be lost or doubled, and the history of all of them must be linearizable (tests/support/tools/linear.h). How long failovers take is
# printed: from the signal to the first acknowledged change that was begun after it, of any client and of each.
# FAILOVERS: kills (default 100; a third of it for the others).
load ../system/lib
load cluster

: "${FAILOVERS:=100}"

setup() {
    cluster_begin failover
    kills=$BATS_TEST_TMPDIR/kills
}

teardown() {
    cluster_end
}

load_begin() {
    start load cv-failover run --masters "$(masters)" --history history --kills "$kills" --seconds 7200
    until_ok 60 grep -q running load.log
}

# The load ends and judges itself; its figures are shown.
load_end() {
    kill "${started[load]}"
    until_ok 120 gone "${started[load]}" || { cat load.log; false; }
    stop load
    sed 's/^/# /' load.log >&3
    [ "$stopped" = 0 ]
    grep -q '^ok:' load.log
    grep -qE '^failover all +client' load.log
}

# led SIGNAL WHAT: to the journal, the master, or both of the node that leads.
led() {
    local at pids=()
    at=$(leader_suffix)
    [ "$2" = master ] || pids+=("$(pid_of "journal$at")")
    [ "$2" = journal ] || pids+=("$(pid_of "master$at")")
    cv-failover signal "$1" --kills "$kills" --what "$2" "${pids[@]}"
    hit=("${pids[@]}")
}

by_turns() {
    local all=(journal master both)
    echo "${all[$1 % 3]}"
}

@test "kill -9 of whoever leads: clients notice nothing" {
    cluster_up --masters 3
    load_begin
    for ((round = 0; round < FAILOVERS; round++)); do
        until_ok 60 whole
        led KILL "$(by_turns $round)"
        for pid in "${hit[@]}"; do until_ok 10 gone "$pid"; done
        until_ok 30 leading_master
        alive load
        run -0 cluster_start
    done
    until_ok 60 whole
    load_end
}

@test "SIGSTOP of whoever leads: clients notice nothing, and what it had not acknowledged does not count" {
    cluster_up --masters 3
    load_begin
    for ((round = 0; round < (FAILOVERS + 2) / 3; round++)); do
        until_ok 60 whole
        led STOP "$(by_turns $round)"
        until_ok 30 leading_master
        cv-failover signal CONT --kills "$kills" --what again "${hit[@]}"
        alive load
    done
    until_ok 60 whole
    load_end
}

@test "SIGTERM to whoever leads: it hands over first" {
    cluster_up --masters 3
    load_begin
    for ((round = 0; round < (FAILOVERS + 2) / 3; round++)); do
        until_ok 60 whole
        led TERM "$(by_turns $round)"
        for pid in "${hit[@]}"; do until_ok 30 gone "$pid"; done
        alive load
        run -0 cluster_start
    done
    until_ok 60 whole
    load_end
}

# RocksDB numbers its files in the order in which it writes them.
newest_table() { # MASTER
    find "$CLUSTER/$1" -name '*.sst' -printf '%f\n' | awk '$0 + 0 > most { most = $0 + 0 } END { print most + 0 }'
}

@test "a master that gets SIGTERM writes its database once, however fast the others go on" {
    cluster_up --masters 3
    load_begin
    for name in master master-2 master-3; do
        until_ok 60 whole
        pid=$(pid_of $name) before=$(newest_table $name)
        cv-failover signal TERM --kills "$kills" --what $name "$pid"
        until_ok 30 gone "$pid"
        written=$(($(newest_table $name) - before))
        echo "$name wrote $written files"
        [ $written -lt 60 ]
        run -0 cluster_start
    done
    load_end
}

@test "a mount stays busy while leaders are killed, and files without a name stay open" {
    needs_fuse
    mkdir mnt reference
    cluster_up --masters 3
    start oracle "$CV_ROOT/tests/support/tools/content-oracle" run mnt acks --threads 4 --seconds 7200
    start held "$CV_ROOT/tests/support/tools/model-twin" change reference mnt "${SEED:-1}" 999999999 --mix held --threads 4
    until_ok 30 test -s acks
    until_ok 30 test -s held.log
    for ((round = 0; round < (FAILOVERS + 2) / 3; round++)); do
        until_ok 60 whole
        led KILL "$(by_turns $round)"
        for pid in "${hit[@]}"; do until_ok 10 gone "$pid"; done
        acks=$(wc -l < acks) syncs=$(wc -l < held.log)
        until_ok 60 go_on
        alive oracle
        alive held
        run -0 cluster_start
    done
    for name in oracle held; do
        stop $name || { tail -n 50 $name.log; false; }
        tail -n 50 $name.log
        [ "$stopped" = 0 ]
    done
}

go_on() {
    [ "$(wc -l < acks)" -gt $((acks + 20)) ] &&
        [ "$(tail -n +$((syncs + 1)) held.log | sort | uniq -d | wc -l)" = 4 ]
}
