#!/usr/bin/env bats
# A failover costs a pause and no error.
# run-bats: 20 s, mounts
load lib
load own-cluster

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
