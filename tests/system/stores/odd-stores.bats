#!/usr/bin/env bats
# Stores that are slow or speak an older S3, and what objects and directories say of themselves: through a whole cluster.
# run-bats: 10 s
load ../lib
load ../s3

setup_file() {
    s3_install
}

teardown() {
    umount -l m 2>/dev/null || true
    cluster_stop
    end_started
}

@test "readers of a slow store with one connection get their responses one after the other" {
    s3_start data
    for i in 1 2 3 4; do echo "text $i" | s3_put data d/f$i -; done
    s3_proxy --method GET --path /d/f --wait 1.5 --count 1000
    s3_params[1]=endpoint=$s3_proxy_endpoint
    cluster_start
    c mount s3://data :/s "${s3_params[@]}" --param connections=1
    mkdir m
    # Four times 1.5 s is less than 9 s, though more than half of it, which is what a first attempt gets.
    start fuse cv-fuse -c c/curvine.yaml -s fuse.deadline_ms=9s :/s m
    until_ok 20 grep -q ': ready$' fuse.log
    ls m/d
    for i in 1 2 3 4; do
        start read$i cat m/d/f$i
    done
    for i in 1 2 3 4; do
        stop read$i 0
        [ "$stopped" = 0 ]
        [ "$(cat read$i.log)" = "text $i" ]
    done
    [ "$(grep -c "GET /data/d/f" proxy.log)" = 4 ] # none was given up half-way
}
