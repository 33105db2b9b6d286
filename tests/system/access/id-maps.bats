#!/usr/bin/env bats
# Keys that map the users and groups of their clients. The rules one by one: tests/unit/meta/test_meta_id_map.c.
# run-bats: 4 s
load ../lib
load ../masters
load ../keys

owner_is() { # :/PATH UID:GID
    cvc fs stat "$1" --json | jq -e --arg it "$2" '.owner + ":" + .group == $it'
}

@test "a map holds in a mount, in ACLs, at workers and in jobs, and outlasts a rotation" {
    needs_root "to be other users"
    found 1 --closed
    cvc mount --mode scratch :/d
    cvc fs chmod 777 :/d
    head -c 1M /dev/urandom >data
    cvc fs put data :/d/foreign
    cvc fs chmod 600 :/d/foreign
    cvc auth add ours --map-users 0:100000:1000 --map-groups 0:200000:1000 --as 70000:70000 --file ours.key
    cvc auth rotate ours --overlap 0 --file ours.key
    cvc auth list --json | jq -e '.[0] | [.map_users, .map_groups, .squash] == ["0:100000:1000", "0:200000:1000", "unmapped as 70000:70000"]'
    chmod 755 .
    mkdir ours.mnt
    start ours cv-fuse -c client.yaml -s cluster.key_file=ours.key -s fuse.http_port=0 -s fuse.allow_other=true :/d "$PWD/ours.mnt"
    until_ok 20 grep -q ': ready$' ours.log
    user() { setpriv --reuid "$1" --regid "$1" --groups "$2" "${@:3}"; }

    cp data ours.mnt/root
    user 7 50 sh -ec 'umask 077; cat >$0; chgrp 50 $0; setfacl -m u:8:r $0; sync $0' ours.mnt/seven <data
    user 1000 50 mkdir ours.mnt/unmapped
    [ "$(cd ours.mnt && stat -c %u:%g root seven unmapped foreign | xargs)" = "0:0 7:50 65534:65534 65534:65534" ]
    owner_is :/d/root 100000:200000
    owner_is :/d/seven 100007:200050
    until_ok 20 owner_is :/d/unmapped 70000:70000
    getfacl -n ours.mnt/seven | grep -x 'user:8:r--'
    user 8 8 cat ours.mnt/seven | cmp - data
    run ! user 9 9 cat ours.mnt/seven
    run ! user 7 50 setfacl -m u:1000:r ours.mnt/seven
    run ! cat ours.mnt/foreign
    trespass n1/cluster layout "$(inode_of :/d/foreign)"
    run -1 trespass ours read
    has EACCES

    as ours copy --detach :/d/root :/d/copies
    until_ok 20 owner_is :/d/copies/root 100000:200000
    as ours fs rm :/d/root
    as ours trash list :/d --json | jq -e 'map(.by) | unique == [0]'
    cvc trash list :/d --json | jq -e 'map(.by) | unique == [100000]'
}

@test "a bad map is refused with its cause" {
    found 1 --closed
    run -2 cvc auth add a --map-users 0:100000
    has CLIENT:CLUSTER:COUNT
    run -2 cvc auth add a --map-groups 0:100:10 --map-groups 50:109:1
    has overlap
    run -2 cvc auth add a --map-users 0:100:10 --squash root
    run -2 cvc auth add a --map-users 0:100:10 --role admin
    cvc auth add a --map-groups 0:100:10 --json | jq -e '.map_users == "0:100:10"'
    cvc auth list --json | jq -e 'length == 1'
}
