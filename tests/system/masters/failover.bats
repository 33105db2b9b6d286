#!/usr/bin/env bats
# A failover costs a pause and no error.
# run-bats: 20 s
load ../lib
load ../advice
load ../own-cluster

@test "writes go on while the journal of the leader is frozen" {
    up --masters 3 --capacity 256MiB
    host m
    head -c 100K /dev/urandom >data
    cp data "$CLUSTER/m/before"
    name=journal-$(answer_of 20 leading_master)
    frozen=$(pid_of "${name%-1}")
    kill -STOP "$frozen"
    for i in 1 2 3; do cp data "$CLUSTER/m/$i"; done
    for i in before 1 2 3; do c fs cat ":/$i" | cmp - data; done
}

# bats test_tags=long
@test "a client that died before a failover is named, and holds up neither a removal below --rw nor a drain" {
    up --masters 3 --workers 3 --capacity 256MiB
    set_master session_timeout_ms 1h
    mkdir store
    head -c 100K /dev/urandom >store/a
    c mount --rw "file://$PWD/store" :/rw
    c fs put store/a :/f
    c fs cat :/rw/a | cmp - store/a
    mkfifo pipe
    cv --dir "$CLUSTER" fs put - :/unfinished <>pipe 3>&- &
    dead=$!
    started[dead]=$dead
    until_ok 20 eval '[ "$(c fs ls -a1 :/ | wc -l)" = 3 ]'
    stop dead KILL
    c raft transfer
    c fs rm :/rw/a
    [ ! -e store/a ]
    c node drain --wait 30s "$(c fs blocks :/f --json | jq -r '.[0].worker')"
    until_ok 20 eval "c health | grep '(pid $dead)'"
    mend CLIENT_SILENT
    healthy
}
