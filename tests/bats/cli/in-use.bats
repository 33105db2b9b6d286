#!/usr/bin/env bats
# Commands on a cluster that is in use.
# run-bats: 6 s
load ../lib
load ../replicas
load ../advice

@test "detaching names the mount that it ends, which is then listed as dead" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    state() { c mount --json | jq -r --arg at "$CLUSTER/m" '.[] | select(.where == $at).state'; }
    local_cluster
    mkdir store "$CLUSTER/m"
    c mount "file://$PWD/store" :/data
    c mount :/data "$CLUSTER/m"
    until_ok 20 eval 'state | grep -x ok'
    run -0 c umount --yes :/data/
    has "ends the mount of :/data at $CLUSTER/m"
    c mount --rw "file://$PWD/store" :/data
    until_ok 20 eval 'state | grep "^dead: its directory"'
    c umount "$CLUSTER/m"
}

@test "cv local up can be repeated with the same flags" {
    local_cluster --workers 2
    c local down
    c local up --capacity 256M --workers 2
    run -2 c local up --capacity 512MiB
}
