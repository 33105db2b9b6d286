#!/usr/bin/env bats
# Shuffled epochs over small files that are on a worker's disk, but not in its page cache.
# run-bats: 8 s, disk
load ../lib
load ../own-cluster
load ../catalog

disk_tasks() { worker_metric curvine_worker_works_total; }

cold_epoch() {
    local segment
    for segment in "$CLUSTER"/worker/segments/*; do
        sync "$segment"
        dd if="$segment" iflag=nocache count=0 status=none
    done
    epoch :/set
}

# Overlayfs does. The worker's network loop cannot read there without the risk of waiting, so even a sample in memory costs a disk task.
refuses_nowait() {
    echo x >"$CLUSTER/probe"
    python3 -c 'import errno, os, sys
try:
    os.preadv(os.open(sys.argv[1], os.O_RDONLY), [bytearray(1)], 0, os.RWF_NOWAIT)
except OSError as e:
    sys.exit(e.errno != errno.EOPNOTSUPP)
sys.exit(1)' "$CLUSTER/probe"
}

@test "one read from the disk brings many samples" {
    if refuses_nowait; then skip "needs a file system with RWF_NOWAIT"; fi
    up --capacity 2GiB
    data_set 2040 2 # two full segments
    steadily costs 700 disk_tasks cold_epoch
}

@test "each sample that comes from the disk with its neighbours is verified" {
    up --capacity 2GiB
    data_set 2040 2
    cold_epoch
    epoch :/set # now the worker trusts them all
    python3 -c 'import sys
for path in sys.argv[1:]:
    with open(path, "r+b") as f:
        content = f.read().replace(b"17\0xxxx", b"99\0xxxx")
        f.seek(0)
        f.write(content)' "$CLUSTER"/worker/segments/*
    fetched=$(worker_metric curvine_worker_fill_bytes_total)
    cold_epoch
    [ "$(worker_metric curvine_worker_fill_bytes_total)" = $((fetched + 25 * 16384)) ]
}
