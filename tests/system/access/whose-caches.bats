#!/usr/bin/env bats
# A client's caches belong to one cluster, and to the user of its key.
# run-bats: 15 s
load ../lib
load ../gateway

@test "a mount refuses a cluster that was set up anew at its address" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir -p m store
    echo bytes >store/f
    up
    c mount "file://$PWD/store" :/set
    start mount cv-fuse -c "$CLUSTER/curvine.yaml" :/set "$PWD/m"
    until_ok 20 cmp m/f store/f
    for daemon in gateway worker master journal; do kill_daemon $daemon; done
    rm -r "${CLUSTER:?}"/*
    up
    c mount "file://$PWD/store" :/set
    echo more >store/g
    c fs ls :/set
    until_ok 20 grep "set up anew" mount.log
    run -1 cat m/g
    has "Permission denied"
    stop mount
}

get() { # KEY NAME
    curl -s -o /dev/null -w '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 -u "$(tail -n 1 "$1.key")" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$AWS_ENDPOINT_URL/set/top/d/$2"
}

@test "chmod of a directory stops keys that squash or map users at once, in the gateway and in mounts" {
    needs_root "the kernel lets only root pass"
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir -p store/top/d m
    for n in {10..89}; do seq 2000 >store/top/d/f$n; done
    up
    c mount "file://$PWD/store" :/set --mode fs
    c load -r :/set
    c auth add all --as 5000:5000 --file all.key
    c auth add root --squash root --file root.key
    c auth add mapped --map-users 0:100000:1000 --map-groups 0:200000:1000 --as 70000:70000 --file mapped.key
    for key in all root mapped; do
        start $key cv-fuse -c "$CLUSTER/curvine.yaml" -s cluster.key_file="$PWD/$key.key" -s fuse.http_port=0 :/set "$PWD/m"
        until_ok 20 cat m/top/d/f10
        cat m/top/d/f{10..79} m/top/d/f{10..79} >/dev/null
        [ "$(get $key "f[10-79]" | fold -w 3 | sort -u)" = 200 ]
        c fs chmod 700 :/set/top
        for name in f10 f79 f89; do
            run -1 cat m/top/d/$name
            has "Permission denied"
            [ "$(get $key $name)" = 403 ]
        done
        c fs chmod 755 :/set/top
        cat m/top/d/f10 >/dev/null
        stop $key
    done
}
