#!/usr/bin/env bats
# fuse.memory_bytes.
# run-bats: 4 s, mounts
load lib
load own-cluster
load restart

@test "many writers and readers at once stay within the mount's budget" {
    up
    host a -s fuse.memory_bytes=64MiB
    grep 'requests up to 256 KiB' a.log
    local own shared mapped
    "$CV_ROOT/tests/tools/many-at-once" "$CLUSTER/a" "$(serving a)" 100 >figures
    cat figures
    read -r _ _ own shared mapped <figures
    [ "$shared" -le 28 ]
    [ "$mapped" -le 20 ]
    grep -q 'lib[at]san' "/proc/$(serving a)/maps" || [ $((own + shared + mapped)) -le 96 ]
    "$CV_TOOLS/cv-fsx" -n 500 "$CLUSTER/a/fsx"
    restart a
    "$CV_TOOLS/cv-fsx" -n 500 "$CLUSTER/a/fsx2"
}
