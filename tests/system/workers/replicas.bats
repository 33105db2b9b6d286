#!/usr/bin/env bats
# Replicas of written data: a worker that fails costs no error, and the workers repair by themselves.
# run-bats: 80 s
load ../lib
load ../advice
load ../replicas

mounted() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    M=$CLUSTER/mnt
    mkdir "$M"
    c mount :/ "$M"
}

count() { holders "$1" | wc -w; }

@test "a new cluster with several hosts writes two replicas, also of small files in a new directory" {
    cluster 3
    make_files
    mounted
    cp -r in "$M/in"
    sync "$M/in/"*
    c fs put -r in :/put
    for file in {in,put}/{70001,5000003}; do [ "$(count ":/$file")" = 2 ]; done
    c health
    c fsck
    c why :/in/5000003 | grep "2 replicas"
    c fs df 2>&1 | grep "up to 2 replicas"
    each_alone 3 eval 'all_is_there :/in && all_is_there :/put'
    kill_worker 1
    c why :/in/5000003
}

@test "a worker dies under a writer: no error, and when it is back it gets what it has missed" {
    cluster 2
    make_files
    mounted
    exec 7<>"$M/f"
    cat in/5000003 >&7
    sync "$M/f"
    kill_worker 1
    cp in/5000003 expected
    for file in expected "$M/f"; do
        dd if=in/70001 of="$file" bs=70001 seek=1 conv=notrunc,fsync status=none
        dd if=in/2097152 of="$file" bs=1M oflag=append conv=notrunc,fsync status=none
    done
    cmp expected "$M/f"
    until_ok 20 health_has REPLICAS_MISSING
    c top --once jobs | grep repair
    until_ok 20 eval '(($(master_metric curvine_master_repair_short_blocks) > 0))'
    (obey REPLICAS_MISSING "start the workers" cluster_start 7>&-)
    repaired # although the file is open
    until_ok 20 eval '(($(worker_metric curvine_worker_repaired_blocks_total) > 0))'
    (($(worker_metric curvine_worker_repair_bytes_total) >= 2097152))
    until_ok 20 c health
    dd if=in/5000 of=expected conv=notrunc status=none
    dd if=in/5000 of="$M/f" conv=notrunc,fsync status=none
    exec 7>&-
    repaired
    each_alone 2 eval 'c fs cat :/f | cmp - expected'
}

@test "the replicas of a worker that stays away are made again on the others" {
    cluster 3 'worker_down_ms: 1s' 'worker_out_ms: 2s'
    make_files
    c fs put -r in :/in
    kill_worker 2
    until_ok 20 health_has WORKER_OUT
    until_ok 20 eval 'is_repaired && [ "$(holders :/in/5000003) $(holders :/in/70001)" = "1 3 1 3" ]'
    run ! health_has DATA_UNREACHABLE
    kill_worker 1
    all_is_there
}

# bats test_tags=long
@test "three replicas on two hosts: writes go on, and the third is made when a host joins" {
    cluster 3
    c node remove "$(id_of 3)" --json >removed.json
    make_files
    run -2 c mount --mode scratch --replicas 4 :/s
    c mount --mode scratch --replicas 3 :/s
    c fs put -r in :/s/in
    [ "$(holders :/s/in/5000003)" = "1 2" ]
    obey TOO_FEW_HOSTS "add a worker" c node resume "$(jq -r .node removed.json)"
    until_ok 30 eval 'is_repaired && [ "$(holders :/s/in/5000003)" = "1 2 3" ]'
    until_ok 20 c health
    kill_worker 1
    kill_worker 2
    all_is_there :/s/in
}

@test "an attachment has one replica, then gets more; with --copy later the workers make the second" {
    cluster 2
    make_files
    c mount --mode scratch --replicas 1 :/s
    c fs put -r in :/s/in
    repaired
    [ "$(count :/s/in/5000003)" = 1 ]
    c mount update :/s --replicas 2 --copy later
    c fs put -r in :/s/later
    until_ok 30 eval 'is_repaired && [ "$(count :/s/in/5000003)$(count :/s/later/5000003)" = 22 ]'
    each_alone 2 eval 'all_is_there :/s/in && all_is_there :/s/later'
    c mount update :/s --replicas 1
    until_ok 30 eval 'is_repaired && [ "$(count :/s/in/5000003)$(count :/s/later/70001)" = 11 ]'
    all_is_there :/s/in
    c fsck
}

# bats test_tags=long
@test "the trash gives way to a replica that finds no space, also beside an empty memory tier" {
    cluster 2
    c local down
    sed -i "s/256MiB/32MiB/; /^  dirs:/s|]$|, \"[MEM:32MiB]$CLUSTER/memory\"]|" "$CLUSTER/worker-2.yaml"
    cluster_start
    [ -d "$CLUSTER/memory" ]
    c mount --mode scratch :/s
    c mount --mode scratch --replicas 1 :/one
    head -c 28M /dev/urandom >removed
    head -c 8M /dev/urandom >kept
    c node drain "$(id_of 2)"
    c fs put kept :/one/kept
    c node resume "$(id_of 2)"
    c fs put removed :/s/removed
    c fs rm :/s/removed
    c trash list | grep removed
    c mount update :/one --replicas 2
    until_ok 20 eval '[ "$(c fs blocks :/one/kept --json | jq "map(select(.length > 0 and .state != \"stale\")) | length")" = 8 ]'
    kill_worker 1
    c fs cat :/one/kept | cmp - kept
}

copy_has_begun() { (($(master_metric 'curvine_master_op_seconds_count{op="copy_begin"}') > 0)); }

# Worker 2 has its plan for a copy of :/s/f, and stands still until worker 1 has dropped the block.
overtake_repair() { # CMD...
    local source
    cluster 3 'worker_down_ms: 5m' 'trash_ms: 0'
    source=$(worker_pid 1) runner=$(worker_pid 2)
    seq 100000 >f
    for n in 2 3; do c node drain "$(id_of $n)"; done
    c mount --mode scratch --replicas 1 :/s
    c fs put --sync f :/s/f
    c node resume "$(id_of 2)"
    kill -STOP "$source"
    c mount update :/s --replicas 2
    until_ok 30 copy_has_begun
    kill -STOP "$runner"
    kill -CONT "$source"
    "$@"
    until_ok 30 eval '[ "$(worker_metric curvine_worker_used_bytes)" = 0 ]'
}

ends_without_damage() {
    kill -CONT "$runner"
    repaired
    run -1 grep damaged "$CLUSTER"/log/*.log
}

@test "a file that is removed during its repair does not count as damaged" {
    overtake_repair c fs rm :/s/f
    ends_without_damage
}

@test "a file that is truncated during its repair and written again on another worker does not count as damaged" {
    overtake_repair c fs truncate --size 0 :/s/f
    c node resume "$(id_of 3)"
    for n in 1 2; do c node drain "$(id_of $n)"; done
    mounted
    dd if=f of="$M/s/f" bs=1M conv=notrunc,fsync status=none
    ends_without_damage
    [ "$(holders :/s/f)" = 3 ]
}
