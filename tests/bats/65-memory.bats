#!/usr/bin/env bats
# The memory of a mount.
# run-bats: 4 s, mounts
load lib
load own-cluster
load restart

crowd() { # FILES: sets own, shared and mapped
    "$CV_ROOT/tests/tools/many-at-once" "$CLUSTER/a" "$1" "$1" "$(serving a)" >figures
    cat figures
    read -r _ _ own shared mapped <figures
    [ "$mapped" -le 20 ]
}

@test "many writers and readers at once stay within the mount's budget" {
    up
    host a -s fuse.memory_bytes=64MiB
    grep 'requests up to 256 KiB' a.log
    local own shared mapped
    crowd 100
    [ "$shared" -le 28 ]
    grep -q 'lib[at]san' "/proc/$(serving a)/maps" || [ $((own + shared + mapped)) -le 96 ]
    "$CV_TOOLS/cv-fsx" -n 500 "$CLUSTER/a/fsx"
    restart a
    "$CV_TOOLS/cv-fsx" -n 500 "$CLUSTER/a/fsx2"
}
