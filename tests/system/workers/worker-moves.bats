#!/usr/bin/env bats
# A worker comes back at another address while a mount of another host waits for it.
# run-bats: 5 s
load ../lib

teardown() {
    cluster_remove
}

# The readers begin one after the other, so that some wait for the old address when the map with the new one arrives.
read_across_a_restart() {
    set -e
    mount --bind boot_id /proc/sys/kernel/random/boot_id
    c mount :/files "$PWD/mnt"
    trap 'umount -l mnt' EXIT
    cmp mnt/0 original
    kill -9 "$(cv local status --dir "$CLUSTER" -o json | jq '.[] | select(.daemon == "cv-worker").pid')"
    umount /proc/sys/kernel/random/boot_id
    for i in {1..60}; do
        echo "$i"
        sleep 0.05 # spreads the reads over the restart
        [ "$i" != 40 ] || cluster_start >&2
    done | xargs -P 0 -I {} dd if=mnt/{} of=read-{} iflag=direct bs=64k status=none
}

@test "reads that wait for a worker go on when it comes back at another address" {
    [ -w /dev/fuse ] && unshare --mount true || skip "no /dev/fuse, or no mount namespace"
    cd "$BATS_TEST_TMPDIR"
    cluster_new
    cluster_start --capacity 256MiB
    mkdir files mnt
    head -c 100000 /dev/urandom >original
    for i in {0..60}; do cp original "files/$i"; done
    c fs put -r files :/files
    echo 11111111-2222-3333-4444-555555555555 >boot_id
    export CLUSTER
    export -f c cluster_start read_across_a_restart
    unshare --mount --propagation private bash -c read_across_a_restart 3>&-
    for i in {1..60}; do cmp "read-$i" original; done
}
