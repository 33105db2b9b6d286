#!/usr/bin/env bats
# More loads under failures, for `make soak-bytes`. Their faults are races that need many kills, so `make load` leaves them out.
load ../system/lib
load cluster
load load

setup() {
    needs_fuse
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
}

teardown() {
    load_end
}

write_under() { # 'DAEMON...' ARGUMENT... of write_files
    local daemons
    read -ra daemons <<<"$1"
    start killer kill_in_turn "${daemons[@]}"
    write_files "${@:2}"
    touch enough
    ended_well killer
    load_clean
}

attach_store() { # OPTION...
    mkdir store
    cv --dir "$CLUSTER" mount "file://$PWD/store" :/store "$@"
}

@test "a few files that grow out of their inline content, while daemons are killed and paused" {
    load_begin 1GiB
    write_under "master worker paused-worker journal paused-master" mnt/files 12 20000
}

@test "a few files grow out of their inline content while the leader of three is killed" {
    load_begin 1GiB --masters 3
    write_under "leading-master worker leading-journal" mnt/files 12 20000
}

# Adds a second worker, and kills the two in turn.
kill_either_worker() {
    local second=(cv-worker -c "$CLUSTER/curvine.yaml" -s "worker.dirs=[SSD:1GiB]$CLUSTER/second" -s worker.http_port=0
        -s "worker.socket=$CLUSTER/second.sock") pid
    "${second[@]}" format --cluster "$(cv --dir "$CLUSTER" cluster status --json | jq -r .cluster)"
    while :; do
        "${second[@]}" 2>>"$CLUSTER/log/second.log" &
        pid=$!
        sleep "2.$((RANDOM % 10))"
        [ ! -e enough ] || break
        kill_daemon worker
        sleep "0.$((RANDOM % 10))"
        cluster_up
        sleep "2.$((RANDOM % 10))"
        kill -9 $pid
        wait $pid || true
    done
    kill $pid
    wait $pid
}

@test "files of several blocks, while either of two workers is killed" {
    load_begin 1GiB
    start killer kill_either_worker
    write_files mnt/files 40 3000000
    touch enough
    ended_well killer
    load_clean
}

@test "an attachment that writes back in the background, while all daemons are killed" {
    load_begin 1GiB
    attach_store --mode fs
    write_under "master worker journal" -n mnt/store/files 50 200000
}

# A killed worker would hold its objects for longer than calls wait.
@test "an attachment with --rw, while master and journal are killed" {
    load_begin 1GiB
    attach_store --rw
    write_under "journal master paused-worker" -n mnt/store/files 50 20000
}
