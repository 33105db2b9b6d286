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
    run -0 c local up --capacity 256M --workers 2
    run -2 c local up --capacity 512MiB
}

@test "cv local up names the packages that it lacks" {
    cp "$(command -v cv)" .
    run -1 env PATH=/nowhere ./cv local up --dir "$PWD/c"
    has "install the packages curvine-journal"
    [ ! -e c/curvine.yaml ]
}

@test "a restored copy does not inherit the schedule of backups, and the same cluster does" {
    local_cluster
    mkdir saved
    c backup --every 1h "$PWD/saved"
    c local down
    rm -r "$CLUSTER"/{master,journal}
    c restore --keep-id saved
    cluster_start
    [ "$(c backup --status --json | jq -r .destination)" = "$PWD/saved" ]
    c local down
    rm -r "$CLUSTER"/{master,journal,worker}
    c restore saved --json | jq -r .cluster >"$CLUSTER/cluster-id"
    cv-worker format --config "$CLUSTER/curvine.yaml" --cluster "$(cat "$CLUSTER/cluster-id")"
    cluster_start
    [ "$(c backup --status --json | jq .every)" = null ]
    run -0 c backup --status
    [[ $output != *saved* ]]
}
