#!/usr/bin/env bats
# A reserve in percent keeps a shared disk clear of a kubelet's eviction line.
# run-bats: 10 s

load ../lib

teardown() {
    cluster_stop
    ! mountpoint -q disk || umount disk
}

free_percent() { df --output=avail,size disk | awk 'NR == 2 { print int(100 * $1 / $2) }'; }
keeps_free() { [ "$(free_percent)" -ge "$1" ]; }

@test "cached data leaves the whole percentage free, and written data three quarters of it" {
    needs_root "to mount a small disk"
    mkdir disk store
    mount -t tmpfs -o size=1g tmpfs disk
    fallocate -l 600M disk/images
    for n in {1..10}; do truncate -s 32M store/$n; done
    cluster_start --capacity 2GiB
    c local down
    mv c/worker disk
    sed -i "s|$PWD/c/worker\"|$PWD/disk/worker\"|; s/^  reserve_bytes: .*/  reserve_bytes: 20%/" c/curvine.yaml
    cluster_start
    c mount "file://$PWD/store" :/store
    for n in {1..10}; do c fs cat :/store/$n | cmp - store/$n; done
    until_ok 30 keeps_free 20
    for n in {1..10}; do c fs put store/$n :/written-$n || break; done
    [ "$n" -ge 4 ]
    keeps_free 14
}

@test "a percentage is read back, and one above half is refused" {
    [ "$(cv --set worker.reserve_bytes=20% config show worker.reserve_bytes --json | jq -r '.[0].value')" = 20% ]
    run ! cv --set worker.reserve_bytes=51% config show worker.reserve_bytes
    has "a percentage up to 50%"
}
