#!/usr/bin/env bats
# cv doctor beyond this host: the network between nodes, rights at buckets, clocks. And cv support.
# run-bats: 25 s, long, unshare
load ../lib
load ../health
load ../s3

setup_file() {
    s3_install
}

teardown() {
    [ -z "${frozen:-}" ] || kill -CONT "$frozen"
    [ ! -d c ] || cluster_stop
    end_started
}

wire() {
    "$CV_TOOLS/cv-wire" wire.sock "$@"
}

# NAME NODE PROGRAM OPTION...
start_on() {
    start "$1" "$CV_TOOLS/cv-wire" wire.sock exec "$2" "$3" --config node.yaml "${@:4}"
}

network() {
    output=$(wire exec 1 cv --config node.yaml doctor network --json "$@") || true
}

finds_all_between_workers() {
    network
    finds wrong network "worker 10.77.0.3:8997, from worker 10.77.0.2:8997: no connection" &&
        finds wrong network "worker 10.77.0.4:8997, from worker 10.77.0.2:8997: small packets arrive, large ones do not" &&
        finds warning network "worker 10.77.0.4:8997, from worker 10.77.0.3:8997: a round trip is slow" &&
        finds warning network "the MTUs differ (1500 to it, 1400 back)"
}

@test "faults of the network that only other nodes can see" {
    needs_root "networks of its own"
    [ -c /dev/net/tun ] || skip "no /dev/net/tun"
    cluster=0f8fad5b-d9cb-469f-a165-70867728950e
    start wire "$CV_TOOLS/cv-wire" wire.sock up 4
    until_ok 10 grep -q up wire.log
    printf '%s\n' "cluster: {masters: ['10.77.0.1:8995'], run_dir: '$PWD'}" "journal: {dir: '$PWD/journal'}" \
        "master: {dir: '$PWD/master'}" "worker: {reserve_bytes: 1MiB, dirs: ['$PWD/w2']}" >node.yaml
    cv-journal format -c node.yaml --cluster $cluster --single --self 10.77.0.1:8996
    cv-master --config node.yaml format --cluster $cluster
    network --timeout 3s
    finds wrong network "master 10.77.0.1:8995, from this host: its port is closed"
    start_on journal 1 cv-journal
    start_on master 1 cv-master
    worker() {
        cv-worker --config node.yaml format --cluster $cluster --dir "$PWD/w$1"
        start_on "w$1" "$1" cv-worker --set "worker.dirs=$PWD/w$1" --set "worker.socket=$PWD/w$1.sock" --set "worker.advertise=$2"
    }
    for n in 2 3 4; do worker $n 10.77.0.$n; done
    until_ok 30 eval 'network; finds ok network "16 paths work"'
    wire cut 2 3 , narrow 2 4 1000 , delay 3 4 60
    wire exec 3 ip link set net mtu 1400
    until_ok 30 finds_all_between_workers
    wire heal
    worker 1 127.0.0.1
    until_ok 30 eval 'network; finds wrong network "another daemon answers there"'
}

@test "keys that a bucket takes no more, a directory that is gone, a slow disk, a wrong clock" {
    s3_start data
    s3_user first
    echo x | s3_put data f -
    mkdir src
    cluster_start --capacity 1GiB >/dev/null
    AWS_ACCESS_KEY_ID=first AWS_SECRET_ACCESS_KEY=of-first c mount s3://data :/b --param "endpoint=$s3_endpoint" --param "region=$s3_region"
    c mount "file://$PWD/src" :/s
    until_ok 20 c fs cat :/b/f
    run -0 c --timeout $((60 * ${CV_PATIENCE:-1}))s doctor buckets --json
    finds ok buckets ":/b (s3://data) works for 2 of 2 nodes"
    s3_user second first
    rmdir src
    truncate -s 110 slow
    run -3 odd_host ODD_DISK="$PWD/slow" ODD_CLOCK=1000 cv --dir c --timeout 60s doctor buckets disks clock --json
    finds wrong buckets ":/b fails for 2 of 2 nodes"
    finds wrong buckets InvalidAccessKeyId
    finds wrong buckets ":/s fails for 2 of 2 nodes"
    finds warning disks "c/journal: a sync takes"
    finds warning clock "s ahead of the leader"
}

@test "a worker that may read a writable attachment's directory, but not write it" {
    unshare -Urm true || skip "no user namespaces here"
    mkdir src
    cluster_start --capacity 1GiB >/dev/null
    c mount "file://$PWD/src" :/s --mode fs
    buckets() { output=$(c doctor buckets --json) || true; }
    until_ok 20 eval 'buckets; finds ok buckets "works for 2 of 2 nodes"'
    [ -z "$(find src -type f)" ]
    kill "$(cat c/worker/lock)"
    until_ok 20 flock -n c/worker/lock true
    start worker unshare -Urm sh -c 'mount --bind src src && mount -o remount,bind,ro src && exec cv-worker --config c/curvine.yaml'
    until_ok 20 eval 'buckets; finds wrong buckets "fails for 1 of 2 nodes; worker" && has "Read-only file system"'
    stop worker
}

@test "cv support: one archive without secrets, also when a daemon hangs" {
    s3_start data
    echo x | s3_put data f -
    cluster_start --capacity 1GiB >/dev/null
    c mount s3://data :/b "${s3_params[@]}"
    mkdir bin
    printf '#!/bin/sh\necho from the kernel\n' >bin/dmesg
    chmod +x bin/dmesg
    PATH=$PWD/bin:$PATH
    echo "# the key is HIDDEN1" >>c/curvine.yaml
    echo HIDDEN2 >private
    ln -s "$PWD/private" c/log/link.log
    seq 700000 >c/log/other.log
    cat >>c/log/other.log <<'END'
GET https://me:HIDDEN3@host/f?X-Amz-Signature=HIDDEN4&kept=1 by AKIAHIDDEN5555555555
Authorization: Bearer HIDDEN6
{"SecretAccessKey": "HIDDEN 7"} <SessionToken>HIDDEN8</SessionToken> aws_secret_access_key = HIDDEN9 and HIDDEN10
END
    AWS_SESSION_TOKEN=HIDDEN10 run -0 c --timeout $((90 * ${CV_PATIENCE:-1}))s support all.tar.gz
    [ "$(stat -c %a all.tar.gz)" = 600 ]
    tar -xzf all.tar.gz
    run -1 grep -r -e HIDDEN -e "$s3_secret" -e "=$s3_access" curvine-support
    (cd curvine-support && jq -e .cluster status.json && jq empty ./*.json && grep "endpoint=$s3_endpoint" buckets.txt &&
        grep -q curvine_master_inodes metrics/master.txt && grep "registered" logs/worker.log && grep "kernel" host/dmesg.txt &&
        grep -F '://***@host/f?X-Amz-Signature=***&kept=1' logs/other.log && ! grep -x 1 logs/other.log)
    run -1 c support all.tar.gz
    has "File exists"
    frozen=$(cat c/master/lock)
    kill -STOP "$frozen"
    c --timeout 2s support hung.tar.gz --json | jq -e '.missing >= 3'
    tar -xOzf hung.tar.gz curvine-support/notes.txt | grep "metrics/master.txt: 0 bytes, gave up waiting"
}
