#!/usr/bin/env bats
# Directories join and leave a running worker; scratch spills; bad directories and parameters are refused.
# run-bats: 12 s
load ../lib
load ../advice
load ../own-cluster
load ../tiers

@test "scratch spills from memory, and a directory leaves, under a program that writes and reads" {
    tiers_up
    random_files 50M a
    c mount --mode scratch --tier MEM,SSD --ttl 1d :/s
    host m
    local file=$CLUSTER/m/s/f
    exec 7>"$file"
    head -c 4M bucket/a >&7
    sync "$file"
    lies_in :/s/f MEM
    dd if="$file" iflag=direct bs=1M | cmp - <(head -c 4M bucket/a) # the mount has the descriptor now
    tail -c +$(((4 << 20) + 1)) bucket/a >&7
    sync "$file"
    lies_in :/s/f SSD
    set_dirs "[MEM:32MiB]$CLUSTER/mem" "[HDD:128MiB]$CLUSTER/hdd"
    until_ok 30 eval '[ -z "$(ls -A "$CLUSTER/worker")" ]'
    for to in "$file" bucket/a; do printf changed | dd of="$to" conv=notrunc; done
    echo more | tee -a bucket/a >&7
    exec 7>&-
    lies_in :/s/f HDD
    dd if="$file" iflag=direct bs=1M | cmp - bucket/a
    cv local down --dir "$CLUSTER"
    up
    c fs cat :/s/f | cmp - bucket/a
    c fsck
}

@test "bad directories are refused with their line, and bad parameters with what is allowed" {
    up
    local line time config=$CLUSTER/curvine.yaml
    line=$(grep -n '^  dirs:' "$config" | cut -d: -f1)
    run -1 c load --tier MEM -r :/
    has "the workers have only SSD"
    run -2 c load --tier TAPE :/x
    has "expected MEM, SSD or HDD"
    run -2 c mount --mode scratch --ttl 10 :/s
    has "such as 12h"
    run -2 c mount --mode scratch --cache-share 10% :/s
    run -2 c mount "file://$PWD" :/b --cache-share 120%
    has "from 1% to 100%"

    cv-worker -c "$config" format --cluster 0f8fad5b-d9cb-469f-a165-70867728950e --dir "$PWD/foreign"
    set_dirs "$CLUSTER/worker" "$PWD/foreign"
    until_ok 10 grep "curvine.yaml:$line: worker.dirs: '$PWD/foreign' belongs to cluster 0f8fad5b" "$CLUSTER"/log/*worker*
    [ "$(c fs df --volumes --json | jq length)" = 1 ]
    cv local down --dir "$CLUSTER"
    run -2 cv-worker -c "$config"
    has "curvine.yaml:$line: worker.dirs: '$PWD/foreign' belongs to cluster"
    write_dirs "[TAPE:1GiB]$CLUSTER/worker"
    run -2 cv-worker -c "$config" --check-config
    has "curvine.yaml:$line: worker.dirs:"
    has "unknown tier"
    write_dirs "$CLUSTER/worker" "[HDD]$CLUSTER/./worker/"
    run -2 cv-worker -c "$config" --check-config
    has "curvine.yaml:$line: worker.dirs: a directory is given twice"
    write_dirs "$CLUSTER/worker"
    for time in 0s 1s 2h; do
        run -2 cv-worker -c "$config" -s worker.disk_timeout_ms=$time --check-config
        has "worker.disk_timeout_ms"
    done
    cv-worker -c "$config" -s worker.disk_timeout_ms=5m --check-config
}

@test "while the only disk is swapped, memory takes no written data; what it has is reported, and moves to the new disk" {
    up --capacity 64MiB
    local memory="[MEM:32MiB]$CLUSTER/mem" name
    set_dirs "$memory" "[SSD:64MiB]$CLUSTER/worker"
    until_ok 20 is MEM serving
    random_files 3M large
    random_files 9K small
    c mount --mode scratch --tier MEM :/s
    c fs put bucket/large bucket/small :/s
    lies_in :/s/large MEM
    c fsck --quick
    set_dirs "$memory"
    until_ok 20 eval 'c health | grep "WORKER_TROUBLE.*only memory is left"'
    c local down
    up
    run ! c --timeout 2s fs put bucket/large :/refused
    c mount update :/s --tier SSD
    until_ok 20 eval 'run -3 c health && has DATA_IN_MEMORY'
    run ! c fsck --quick
    has REPLICA_IN_MEMORY

    obey DATA_IN_MEMORY "a disk with room in worker.dirs" set_dirs "$memory" "[SSD:64MiB]$CLUSTER/worker"
    healthy
    c local down
    rm -r "$CLUSTER"/mem/*
    up
    for name in large small; do c fs cat :/s/$name | cmp - bucket/$name; done
}
