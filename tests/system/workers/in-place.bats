#!/usr/bin/env bats
# The mount, the gateway and the library pass on the pages of a worker's files without a copy. They must still notice holes and damage.
# run-bats: 15 s, disk
load ../lib
load ../gateway

up_on_tmpfs() {
    rmdir "$CLUSTER"
    CLUSTER=$(mktemp -d /dev/shm/cv-gw-XXXXXX)
    CV="cv --dir $CLUSTER"
    up
}

get() {
    curl -sS --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$AWS_ENDPOINT_URL/b/x"
}

worker_file() { find "$CLUSTER/worker/files" -type f -size +2M; }
punch() { fallocate --punch-hole --offset 1500005 --length 100000 "$(worker_file)"; }
read_direct() { dd if="$1" bs=256k iflag=direct status=none; }
worker_kib() { du -sk "$CLUSTER/worker/files" | cut -f1; }

@test "tmpfs: reading a sparse file through the mount takes no memory" {
    up_on_tmpfs
    c mount --mode scratch :/data
    mount_data
    head -c 2M /dev/urandom >f
    head -c 1M /dev/urandom | dd of=f bs=1M seek=20 iflag=fullblock status=none
    cp --sparse=always f m/f
    sync m/f
    local before
    before=$(worker_kib)
    [ "$before" -lt 4096 ]
    read_direct m/f | cmp - f
    [ "$(worker_kib)" = "$before" ]
}

@test "tmpfs: a hole in a cached file gives the mount no zeros" {
    up_on_tmpfs
    mkdir store
    head -c 3M /dev/urandom >store/x
    c mount "file://$PWD/store" :/data
    mount_data
    read_direct m/x | cmp - store/x
    punch
    read_direct m/x | cmp - store/x
}

@test "tmpfs: a hole in a cached file gives the gateway no zeros" {
    up_on_tmpfs
    mkdir store
    cases cached store
    get | cmp - store/x
    punch
    get | cmp - store/x
}

load_on_tmpfs() {
    up_on_tmpfs
    mkdir store
    head -c 3M /dev/urandom >store/x
    c mount "file://$PWD/store" :/data
    c load :/data/x
}

punched_pieces() { # [WRAPPER...]
    CURVINE_CONFIG=$CLUSTER/curvine.yaml WORKER_FILE=$(worker_file) "$@" "$CV_TOOLS/cv-library" punched-pieces /data/x 0 <store/x
}

@test "tmpfs: curvine_read_pieces reads a cached file in place, and a hole in it gives no zeros" {
    load_on_tmpfs
    run -0 punched_pieces
    has "in place"
}

@test "tmpfs: a program that may not call fsopen gets copies as pieces, and no zeros" {
    load_on_tmpfs
    run -0 punched_pieces "$CV_TOOLS/cv-refuse" 1 fsopen
    has copied
}

@test "a gateway under a filter of system calls notices data that rots on the disk" {
    cv() { "$CV_TOOLS/cv-refuse" 1 fsopen cv "$@"; }
    up
    cases rotting "$CLUSTER/worker/files"
}
