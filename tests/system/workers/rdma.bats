#!/usr/bin/env bats
# RDMA in whole programs, with libfabric's provider tcp.
# run-bats: 15 s
load ../lib
load ../own-cluster
load ../rdma

says() { [[ $(far "${@:2}") = *"$1"* ]]; }
top_says() { c top workers --json -n 1 | grep -qF "$1"; }

far_mount() {
    mkdir "$CLUSTER/a"
    hosts+=(a)
    start a "${elsewhere[@]}" cv-fuse -c "$CLUSTER/curvine.yaml" -s client.data_threads=2 :/ "$CLUSTER/a"
    until_ok 20 grep -q ': ready$' a.log
    M=/proc/${started[a]}/root$CLUSTER/a
}

both_ways() {
    dd if=large of="$M/f" bs=1M conv=fsync status=none && dd if="$M/f" bs=1M iflag=direct status=none | cmp - large || touch failed
}

# A connection uses TCP until it has joined.
avoids_socket() {
    local before=$(($(count bytes_in) + $(count bytes_out)))
    both_ways
    (($(count bytes_in) + $(count bytes_out) - before < 100000))
}

# bats test_tags=long
@test "the data of a mount avoids the socket, also after the worker was killed, and the tools say so" {
    with_rdma tcp
    far_mount
    until_ok 60 avoids_socket
    steadily avoids_socket
    (($(count rdma_bytes_in) >= 8 << 20 && $(count rdma_bytes_out) >= 8 << 20))
    until_ok 60 says "by RDMA" why :/f
    CURVINE_RDMA=off until_ok 60 says "by TCP: CURVINE_RDMA=off" why :/f
    until_ok 60 says "RDMA works" doctor network
    local pid
    pid=$(pid_of worker)
    kill -9 "$pid"
    tail --pid="$pid" -s 0.05 -f /dev/null
    up
    until_ok 60 avoids_socket
    steadily avoids_socket
    [ ! -e failed ]
}

copies_by_rdma() {
    c free -r :/s && c load -r :/s && c load -r --everywhere :/s && (($(count rdma_bytes_out) > 0))
}

@test "workers copy from each other by RDMA" {
    with_rdma tcp --workers 2
    mkdir store
    split -b 256K large store/
    c mount "file://$PWD/store" :/s
    until_ok 60 copies_by_rdma
    c verify -r --everywhere :/s
}

@test "a client without the library uses TCP, and the tools name the reason" {
    with_rdma tcp
    : >libfabric.so.1
    export LD_LIBRARY_PATH=$PWD
    far fs put large :/f
    far fs cat :/f | cmp - large
    until_ok 60 says "TCP in place of RDMA (client: cannot load libfabric" doctor network
    far_mount
    both_ways
    until_ok 20 top_says "cannot load libfabric"
    [ ! -e failed ]
    CURVINE_RDMA=maybe run ! c fs ls :/
    has "give on or off"
}

@test "with TLS nothing goes in clear, unless an option says so" {
    with_rdma tcp
    c auth close --tls
    far fs put large :/f
    until_ok 60 says "by TCP: the connection has TLS" why :/f
    [ "$(count rdma_bytes_in)" = 0 ]
    run ! grep libfabric "/proc/$(pid_of worker)/maps"
    cv local down --dir "$CLUSTER"
    echo '  rdma_in_clear: true' >>"$CLUSTER/host.yaml"
    up
    until_ok 60 says "by RDMA" why :/f
}
