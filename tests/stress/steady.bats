#!/usr/bin/env bats
# Under a steady load, memory and descriptors level off. The caches are small, so that a leak stands out. RocksDB's fill the longest.
# run-bats: 3600 s, disk, once
load ../system/lib
load ../system/s3
load ../system/gateway

@test "no daemon grows in an hour of changes in each writable mode" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    cat >small.yaml <<'END'
journal: {cache_bytes: 64MiB, memtable_bytes: 4MiB}
master: {memory_bytes: 1MiB, cache_bytes: 8MiB, flush_bytes: 1MiB, trash_ms: 1m}
worker: {index_cache_bytes: 1MiB}
END
    CV_TEST_BOUNDS=block_files=128,block_index_memtable_bytes=1048576,block_memory_bytes=2097152,client_catalog_bytes=1048576,history_bytes=262144
    CV_TEST_BOUNDS+=$(printf ',%s=1024' block_curve_chunks worker_{history,holders,origins,fences,routes} \
        client_{view_inodes,view_names,cached_opens,blocks} cvfs_{nodes,plain} sync_rows master_drops meta_fresh)
    export CV_TEST_BOUNDS CV_TEST_DEFAULTS=$PWD/small.yaml
    s3_start direct behind
    cluster_start --capacity 256MiB
    c mount --rw s3://direct :/rw "${s3_params[@]}"
    c mount --mode fs s3://behind :/fs "${s3_params[@]}"
    c mount --mode scratch :/scratch
    mkdir m
    start fuse cv-fuse -c "$CLUSTER/curvine.yaml" :/ "$PWD/m"
    until_ok 20 mountpoint -q m
    PIDS=$(
        for daemon in journal master worker; do echo "$daemon $(pid_of $daemon)"; done
        echo "mount $(daemon_of "${started[fuse]}")"
    ) "$CV_ROOT/tests/support/tools/steady-load" "${STEADY_SECONDS:-3600}" m/rw m/fs m/scratch | sed 's/^/# /' >&3
    [ "${PIPESTATUS[0]}" = 0 ]
}
