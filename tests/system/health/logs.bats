#!/usr/bin/env bats
# The audit log and the slow-operation log.
# run-bats: 12 s
load ../lib
load ../live

setup_file() {
    live_up --capacity 256MiB
    mkdir "$CLUSTER/bucket"
    head -c 4M /dev/urandom >"$CLUSTER/bucket/file"
}

@test "the audit log has what administrators did and tried, without secrets or questions" {
    c mount "file://$CLUSTER/bucket" :/gone
    c mount --ack-mode local :/gone
    c mount update :/gone --param max_staleness=987654s
    run -1 c mount "file://$CLUSTER/key:hush-hush@missing" :/never
    c raft status
    c raft snapshot
    c umount -y --force :/gone
    shows 'map([.op, .result == "ok"]) == [["mount_add", true], ["mount_set", true], ["mount_update", true], ["mount_add", false], ["raft_admin", true], ["mount_remove", true]]' log audit
    shows "all(.user == $UID and .host == \"$HOSTNAME\")" log audit
    shows 'map(.about) == ["path=/gone mount=1 forced"]' log audit -n 1
    shows '. == []' log audit --refused
    shows '. == []' log audit --since 0s
    grep -q param=max_staleness "$CLUSTER/master/audit/changes.log"
    grep -q 'audit: {"op":"mount_remove"' "$CLUSTER"/log/*master*
    run -1 grep -r -e hush-hush -e 987654s "$CLUSTER/master/audit"
}

@test "pausing uploads and changing the trash are in the audit log" {
    mkdir writeback
    c mount --mode fs "file://$PWD/writeback" :/m
    c sync pause :/m
    c trash keep :/m 1h
    shows 'map(.op + (.about | sub(".*mount=[0-9]+"; ""))) == ["mirror_control pause", "trash_keep keep_ms=3600000"]' log audit -n 2
}

@test "the audit log has the life of a job, without its checkpoints" {
    mkdir from to
    head -c 1M /dev/urandom | tee from/{a,b,c,d} >to/extra # each start lets one file pass the limit
    c mount "file://$PWD/from" :/from
    id=$(c load -r :/from --limit 1KiB --detach)
    for verb in pause resume cancel; do c jobs $verb "$id"; done
    c jobs limit "$id" 1GiB
    c jobs retry "$id"
    c jobs watch "$id"
    until_ok 20 shows 'map(select(.op == "job_put").about | split(" ")[0]) == ["start", "paused", "resume", "cancelled", "limit", "retry", "done"]' log audit
    c copy :/from "file://$PWD/to" --delete
    until_ok 20 shows '.[1].about | endswith(" files=4 failed=0 deleted=1")' log audit -n 2
    shows ".[0] | .user == $UID and (.about | startswith(\"start job=$((id + 1)) copy --delete uri=:/from -> \"))" log audit -n 2
}

@test "refused operations are logged with their names as text; plain users neither set nor read" {
    needs_root "to be another user"
    run -1 as_nobody fs mkdir $':/a"\n\e[31m'
    run -1 as_nobody config set log.level=error
    has "as root, or as the user the masters run as"
    run -1 as_nobody log audit
    run -1 as_nobody log slow
    as_nobody config list
    shows 'map(.op) == ["mkdir", "record_put", "audit_log", "slow_log"] and all(.user == 65534)' log audit --refused
    shows '.[0] | .result == "EACCES" and .about == "parent=1 name=a\"\n\u001b[31m"' log audit --refused
    run -0 c log audit
    has "SETTINGS: set log.level=error"
    lacks $'\e'
}

@test "a slow create shows the mount waiting for the master, and the master for the journal" {
    needs_mount
    until_ok 20 c config set log.slow_ms=100ms
    local journal
    journal=$(pid_of journal)
    # A create that was not under way while the journal stood still is tried again.
    held_create() {
        kill -STOP "$journal"
        mkdir "$MNT/held-$EPOCHREALTIME" &
        sleep 0.4
        kill -CONT "$journal"
        wait $!
        shows 'any(.role == "master" and .op == "mkdir" and .hops.journal >= 100 and (.about | test("name=held")) and
                (.path | startswith(":/held-"))) and
            any(.role == "mount" and .op == "mkdir" and .hops.master >= 100 and .program == "mkdir" and (.path | startswith(":/held-")))' log slow -n 2000
    }
    until_ok 30 held_create
    grep -q 'slow: mkdir took .*journal' "$CLUSTER"/log/*master*
}

@test "a slow read shows the worker waiting for the bucket" {
    until_ok 20 c config set log.slow_ms=100ms worker.fill_rate=1MiB
    c mount "file://$CLUSTER/bucket" :/bucket
    c load :/bucket/file
    until_ok 20 shows "any(.role == \"worker\" and .hops.bucket >= 100 and .path == \":/bucket/file\" and .worker and
        .store == \"file://$CLUSTER/bucket\")" log slow :/bucket -n 2000
    shows '. == []' log slow :/bucket/other
    until_ok 20 shows 'any(.path == ":/bucket" and .code == "JOINED") and all(.host == null)' log events :/bucket
}

@test "a program without a mount logs its slow operations, with the path and the worker" {
    local worker
    worker=$(c node list --json | jq -r '.[] | select(.role == "worker").address')
    head -c 1M /dev/urandom >data
    c fs put data :/data
    # A command that has waited for less than a second is tried again.
    is_logged() {
        local pid
        pid=$(pid_of worker)
        kill -STOP "$pid"
        c fs cat :/data >/dev/null &
        sleep 1.3
        kill -CONT "$pid"
        wait $!
        shows "any(.role == \"client\" and .host == \"$HOSTNAME\" and .user == $UID and .program == \"cv\" and
            .op == \"read\" and .path == \":/data\" and .worker == \"$worker\" and .hops.data >= 1000)" log slow -n 2000
    }
    until_ok 60 is_logged
}
