#!/usr/bin/env bats
# A limit of the worker's file system or process, or a missing folder, fails at most a request. The disk stays in service.
# run-bats: 25 s, disk
load ../lib
load ../own-cluster
load ../advice

checkpoint_up() { # OPTION... of cv local up
    up --capacity 256MiB "$@"
    head -c 3M /dev/urandom >checkpoint
    c fs put --sync checkpoint :/checkpoint
}

workers_serve() {
    c fs cat :/checkpoint | cmp - checkpoint
    c fs put --sync checkpoint ":/next-$((++puts))"
    run ! grep 'data directory failed' "$CLUSTER"/log/worker*.log
}

write_at() { dd if=checkpoint of="$1" bs=4K count=1 seek="$2" oflag=seek_bytes conv=fsync,notrunc status=none; }
read_at() { dd if="$1" bs=4K count=1 skip="$2" iflag=skip_bytes,direct status=none; }
has_written_files() { [ "$(find "$CLUSTER/worker/written" -type f | wc -l)" = "$1" ]; }

# ext4 ends at 16 TiB. Where the file system allows more, the writes must work.
@test "a far write works or gives EFBIG, and the file can be read, truncated and removed" {
    checkpoint_up --workers 3
    host m
    local image=$CLUSTER/m/image
    dd if=checkpoint of="$image" bs=1M conv=fsync
    for at in $(((16 << 40) - (2 << 20))) $(((16 << 40) - 4096)) 17T 255P; do
        if write_at "$image" $at 2>error; then
            read_at "$image" $at | cmp - <(head -c 4K checkpoint)
        else
            grep 'File too large' error
        fi
    done
    cmp -n 3M "$image" checkpoint
    truncate -s 1M "$image"
    cmp "$image" <(head -c 1M checkpoint)
    rm "$image"
    workers_serve
}

@test "a limit of the file size gives EFBIG to writers, and larger objects are readable" {
    checkpoint_up
    mkdir store
    truncate -s 2G store/large
    write_at store/large 2G
    c mount "file://$PWD/store" :/b --mode fs
    c sync pause :/b
    host m
    prlimit --pid "$(pid_of worker)" --fsize=$((1 << 30)):
    for round in "while the worker may not know the limit" "after a restart"; do
        echo "$round"
        read_at "$CLUSTER/m/b/large" 2G | cmp - <(head -c 4K checkpoint)
        run -1 write_at "$CLUSTER/m/image" 1G
        has "File too large"
        run -1 fallocate -o 3G -l 1M "$CLUSTER/m/image"
        has "File too large"
        write_at "$CLUSTER/m/image" 1023M
        workers_serve
        kill_daemon worker
        (ulimit -f $((1 << 20)) && cluster_start)
    done
    run -1 write_at "$CLUSTER/m/b/large" $(((2 << 30) + 100))
    has "File too large"
    read_at "$CLUSTER/m/b/large" 2G | cmp - <(head -c 4K checkpoint)
    rm "$CLUSTER/m/image"
    until_ok 20 has_written_files 3
}

@test "a worker goes on after a cleaner has removed its empty folders" {
    up --capacity 256MiB
    head -c 3M /dev/urandom >checkpoint
    find "$CLUSTER"/worker/{files,written,segments} -type d -empty -delete
    c fs put --sync checkpoint :/checkpoint
    workers_serve
}

@test "a write waits for a descriptor" {
    checkpoint_up
    host m
    cp checkpoint "$CLUSTER/m/connected"
    local worker usual
    worker=$(pid_of worker)
    usual=$(prlimit --pid "$worker" --nofile --output SOFT --noheadings)
    prlimit --pid "$worker" --nofile=3:
    dd if=checkpoint of="$CLUSTER/m/late" bs=1M conv=fsync 3>&- &
    until_ok 20 grep 'stays in service: Too many open files' "$CLUSTER/log/worker.log"
    prlimit --pid "$worker" --nofile=$((usual)):
    wait $!
    c fs cat :/late | cmp - checkpoint
    workers_serve
}

@test "health advises no new disk when a limit has stopped the index" {
    checkpoint_up
    c fs put --sync checkpoint :/kept
    prlimit --pid "$(pid_of worker)" --fsize=1:
    c fs rm :/checkpoint
    raised WORKER_TROUBLE
    jq -r .action problem.json | grep 'File too large; keep the data'
    run ! grep -E 'replace|format' problem.json
    kill_daemon worker
    cluster_start
    healthy
    c fs cat :/kept | cmp - checkpoint
}

@test "a file whose write got EFBIG holds up no other, and is uploaded when it is written again" {
    checkpoint_up
    mkdir store
    c mount "file://$PWD/store" :/b --mode fs
    host m
    prlimit --pid "$(pid_of worker)" --fsize=$((1 << 30)):
    run -1 dd if=checkpoint of="$CLUSTER/m/b/rewritten" bs=1M seek=1023 conv=fsync
    has "File too large"
    cp checkpoint "$CLUSTER/m/b/other"
    run -1 c sync flush :/b
    has CV_WRITE_FAILED
    cmp checkpoint store/other
    cp checkpoint "$CLUSTER/m/b/rewritten"
    c sync flush :/b
    cmp checkpoint store/rewritten
}

@test "fsck inspects only the cached blocks of a huge object" {
    checkpoint_up
    mkdir store
    truncate -s 15T store/huge
    c mount "file://$PWD/store" :/b
    host m
    read_at "$CLUSTER/m/b/huge" 14T >/dev/null
    local port before
    port=$(http_ports worker "$CLUSTER/curvine.yaml")
    before=$(metric_at "$port" curvine_worker_works_total)
    c --timeout 20s fsck
    [ "$(metric_at "$port" curvine_worker_works_total)" -lt $((before + 100)) ]
}

@test "health advises a new disk after an error of the device" {
    mkdir odd
    gcc -D_GNU_SOURCE -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_host.c"
    LD_PRELOAD=$PWD/odd.so ODD_DIR=$PWD/odd ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" checkpoint_up
    ln -s refusing "odd/$(pid_of worker).disk"
    raised WORKER_TROUBLE
    jq -r .action problem.json | grep 'Input/output error.*replace it and format the new one'
    run -1 grep -e --open problem.json # this cluster is closed
}
