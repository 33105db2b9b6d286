#!/usr/bin/env bats
# A mount on a host without a worker, so that its data loops move all content. tests/unit/client/test_client_loops.c has their counts.
# run-bats: 50 s, long
load ../lib
load ../own-cluster
load ../restart

far_host() { # OPTIONS; sets M
    needs_root "another boot id"
    mkdir "$CLUSTER/a"
    hosts+=(a)
    cat /proc/sys/kernel/random/uuid >boot
    start a unshare --mount sh -c 'mount --bind boot /proc/sys/kernel/random/boot_id && exec "$@"' - \
        cv-fuse -c "$CLUSTER/curvine.yaml" "$@" :/ "$CLUSTER/a"
    until_ok 20 grep -q ': ready$' a.log
    M=/proc/${started[a]}/root$CLUSTER/a
}

threads() { cat "/proc/$(serving a)"/task/*/comm | grep -c "^$1[0-9]" || true; }
holds() { dd if="$M/$1" bs=1M iflag=direct status=none | cmp - "$2"; }

@test "with 1,000 writers and readers on two cores, mount and worker each stay below 100 MiB of their own" {
    export CV_TEST_HOST=2,8
    up --capacity 5GiB
    far_host
    host b
    local dir name mount worker
    for name in a b; do
        [ $name = a ] && dir=$M/far || dir=$CLUSTER/b/near
        mkdir "$dir"
        "$CV_TOOLS/cv-many" "$dir" 1000 1000 "$(serving $name)" "$(pid_of worker)" | tee figures
        read -r _ _ _ _ mount _ _ _ worker _ <figures
        grep -q 'lib[at]san' "/proc/$(serving a)/maps" || ((mount < 100 && worker < 100))
    done
}

@test "a large host has more threads, and with TLS its loops carry a file both ways" {
    up
    c auth close --tls
    CV_TEST_HOST=64,512 far_host -s client.data_threads=16
    [ "$(threads fuse) $(threads cv-data)" = "32 0" ]
    head -c 70M /dev/urandom >large
    dd if=large of="$M/large" bs=1000000 conv=fsync status=none
    holds large large
    [ "$(threads cv-data)" = 16 ]
    "$CV_TOOLS/cv-fsx" -n 300 "$M/fsx"
}

stream_across() { # SIGNAL
    up --workers 2
    far_host -s client.data_threads=4
    head -c 48M /dev/urandom >large
    dd if=large of="$M/before" bs=1M conv=fsync status=none
    frozen=$(pid_of worker)
    { head -c 16M && kill "-$1" "$frozen" && cat; } <large | dd of="$M/during" bs=1M iflag=fullblock conv=fsync status=none
    holds before large
    holds during large
}

@test "a stream and a reader go on with the other replica when a worker falls silent" {
    stream_across STOP
}

@test "a stream and a reader go on with the other replica when a worker is killed" {
    stream_across KILL
}

@test "a wrong number of data threads is refused by name" {
    up
    CURVINE_DATA_THREADS=many run ! c fs ls :/
    has CURVINE_DATA_THREADS=many
}

@test "direct writes of several threads inside one file keep every byte" {
    up --workers 2
    far_host
    truncate -s 16M "$M/f"
    fio --name=w --filename="$M/f" --direct=1 --rw=randwrite --bsrange=4k-256k --numjobs=4 --size=4M --offset_increment=4M --verify=crc32c
    c fs cat :/f | cmp - "$M/f"
}
