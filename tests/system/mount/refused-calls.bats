#!/usr/bin/env bats
# Containers whose filter refuses the system calls that it does not know.
# run-bats: 8 s
load ../lib
load ../own-cluster

old() {
    "$CV_TOOLS/cv-refuse" 1 io_uring_setup,fsopen,pidfd_open,close_range,openat2,epoll_pwait2,cachestat cv --dir "$CLUSTER" "$@" 3>&-
}

@test "a cluster and a mount work where newer calls give EPERM, and cv doctor says what that costs" {
    needs_root "a filter keeps fusermount3 from gaining rights"
    mkdir store "$CLUSTER/a"
    hosts+=(a)
    head -c 3M /dev/urandom >store/f
    old local up
    old mount "file://$PWD/store" :/s
    old mount :/ "$CLUSTER/a"
    cp "$CLUSTER/a/s/f" "$CLUSTER/a/f"
    old mount restart "$CLUSTER/a"
    cmp store/f "$CLUSTER/a/f"
    run old doctor kernel
    has "daemons use epoll"
    has "no cachestat"
    old umount "$CLUSTER/a"
    old local down
}

@test "a daemon whose loop cannot wait ends, and says why" {
    up
    cv local down --dir "$CLUSTER"
    run -1 timeout -s KILL 60 "$CV_TOOLS/cv-refuse" 1 io_uring_setup,epoll_pwait2,epoll_wait cv-journal -c "$CLUSTER/curvine.yaml"
    has "cannot continue, ending the process"
}
