#!/usr/bin/env bats
# A slow worker and a deletion are explained after a failover, and after all masters have been killed.
# run-bats: 40 s, long
load ../lib
load ../live

setup_file() {
    live_up --masters 3 --capacity 256MiB
}

is_explained() {
    until_ok 30 shows "any(.role == \"mount\" and .program == \"sha256sum\" and .user == $UID and .path == \":/b/night/shard\" and
        .worker == \"$worker\" and .store == null and .took >= 1000)" log slow :/b/night --host "$worker" --user "$UID"
    shows "any(.host == \"$worker\" and .code == \"LOST\")" log events --since 1h
    shows ".removals | map([.op, .user, .host]) == [[\"remove\", $UID, \"$HOSTNAME\"]]" log removed :/work/labels
    shows '[.removals[].names] | add == 6061' log removed :/work/large --since 1h
}

@test "last night is explained after all masters have restarted" {
    needs_mount
    mkdir -p bucket/night "$MNT/work"
    head -c 4M /dev/urandom >bucket/night/shard
    c mount "file://$PWD/bucket" :/b
    c load :/b/night/shard
    worker=$(c node list --json | jq -r '.[] | select(.role == "worker").address')
    touch "$MNT/work/labels"
    rm "$MNT/work/labels"
    mkdir -p "$MNT"/work/large/{1..60}
    touch "$MNT"/work/large/{1..60}/{1..100}
    rm -r "$MNT/work/large"

    pid=$(pid_of worker)
    kill -STOP "$pid"
    start job sha256sum "$MNT/b/night/shard"
    until_ok 60 shows 'any(.code == "LOST")' log events --host "$worker" || true
    kill -CONT "$pid"
    until_ok 60 gone "${started[job]}"
    is_explained
    shows '.removals | length <= 1010' log removed --since 1h

    kill_daemon "master$(leader_suffix)"
    is_explained
    cluster_start
    for daemon in {master,journal}{,-2,-3}; do kill_daemon "$daemon"; done
    cluster_start
    is_explained
    until_ok 20 shows 'map(select(.code == "ELECTED")) | length >= 2' log events
}
