#!/usr/bin/env bats
# Stopping hosts, and the routine jobs: each is done as cv health advises.
# run-bats: 70 s, long
load ../lib
load ../replicas
load ../advice

@test "ok-to-stop knows the replicas, and a maintenance holds back the repair until it ends" {
    cluster 3 'worker_down_ms: 3s'
    head -c 1M /dev/urandom >f
    c fs put f :/f
    read -r one two < <(holders :/f)
    c node ok-to-stop "$(id_of "$one")"
    run -3 c node ok-to-stop "$(id_of "$one")" "$(id_of "$two")"
    has :/f
    run -1 c node ok-to-stop typo
    run -3 c node ok-to-stop 127.0.0.1
    has "no worker would be left"

    c node maintain "$(id_of "$one")"
    run -3 c node maintain "$(id_of "$two")"
    has "is in maintenance"
    until_ok 20 eval '[ "$(master_metric curvine_master_nodes_in_maintenance)" = 1 ]'
    for n in 1 2 3 4; do
        c fs put f :/new$n
        [[ $(holders :/new$n) != *"$one"* ]]
    done
    c config set master.worker_out_ms=3001ms
    kill_worker "$one"
    raised REPLICAS_DOWN
    until_ok 20 has_codes "IN_MAINTENANCE REPLICAS_DOWN"
    c health
    [ "$(c scrub status --json | jq .down_blocks)" = 1 ]
    [ "$(holders :/f)" = "$one $two" ]

    c node maintain "$(id_of "$one")" --for 1s
    raised WORKER_OUT
    until_ok 30 c node ok-to-stop "$(id_of "$two")"
    mend WORKER_OUT
    healthy
    c config set master.worker_out_ms=1h
    kill_worker "$two"
    obey REPLICAS_DOWN start cluster_start
    healthy
    c fs cat :/f | cmp - f
}

@test "voters keep their quorum, and a master's wrong address is named and mended" {
    local_cluster --masters 3
    healthy
    mapfile -t voters < <(nodes_of journal)
    run -3 c node ok-to-stop "${voters[@]:1}"
    has "1 of 3 voters would be left"
    until_ok 20 c node maintain "${voters[0]}"
    until_ok 20 c raft transfer
    run -3 c node ok-to-stop "${voters[1]}"
    mend IN_MAINTENANCE
    healthy

    c raft set-addr "${voters[0]}" "$(nodes_of journal address | head -1)" --clients "127.0.0.1:$(free_port)"
    mend MASTER_ADDRESS_WRONG
    healthy
    address=$(nodes_of journal address | head -1)
    c raft set-addr "${voters[0]}" "localhost:${address#*:}"
    [ "$(c raft status --json | grep -c '": "localhost:')" -ge 2 ]
    kill_daemon master-2
    mend MASTER_DOWN
    healthy
    kill_daemon journal-2
    mend JOURNAL_DOWN
    healthy
    kill_daemon journal-3
    mend MASTER_NO_JOURNAL
    healthy
}

twin() {
    exec cv-worker --config "$CLUSTER/curvine.yaml" --set "worker.dirs=[SSD:256MiB]$CLUSTER/image" --set worker.http_port=0 \
        --set worker.port=0 --set worker.host=twin --set "worker.socket=$CLUSTER/twin.sock" "$@"
}

@test "a clone is refused, also while the original is down, until it has its own id" {
    local_cluster
    c local down
    cp -a "$CLUSTER/worker" "$CLUSTER/image"
    run -1 twin rejoin
    has "may be the only copy"
    cluster_start
    make_files
    c fs put -r in :/
    start twin twin
    raised WORKER_CLONED
    grep 'cv-worker rejoin' problem.json
    until_ok 20 grep 'cv-worker rejoin' twin.log
    all_is_there
    run -1 twin rejoin
    stop twin
    kill_worker 1
    kill_daemon master
    rm twin.log
    start twin twin
    cluster_start
    until_ok 20 grep 'cannot register.*CV_WORKER_CLONED' twin.log
    all_is_there
    stop twin
    run -0 twin rejoin
    start twin twin
    until_ok 20 eval '[ "$(nodes_of worker state | xargs)" = "up up" ]'
    healthy
}

@test "a copy that starts while the original is down is not believed, and neither is emptied by mistake" {
    cluster 1 'worker_down_ms: 3s'
    make_files
    c fs put --sync -r in :/
    c local down
    cp -a "$CLUSTER/worker" "$CLUSTER/image"
    cluster_start
    mkdir mnt
    c mount :/ mnt 3>&-
    for dir in in mnt/in; do
        seq 100000 | dd of=$dir/new conv=fsync
        echo overwritten | dd of=$dir/2097152 conv=notrunc,fsync
        echo appended | dd of=$dir/70001 oflag=append conv=notrunc,fsync
    done
    c umount mnt
    kill_worker 1
    start twin twin
    obey WORKER_CLONED "cv-worker adopt" stop twin
    [ "$(nodes_of worker state)" = down ]
    run -1 twin rejoin
    has "may be the only copy"

    # The wrong choice: now the original comes second.
    run -0 twin adopt
    start twin twin
    until_ok 30 eval '[ "$(nodes_of worker state)" = up ]'
    c mount :/ mnt 3>&-
    for name in new 2097152 70001; do # the copy neither serves nor changes what it has missed
        run -1 c fs cat :/in/$name
        has CV_DATA_DAMAGED
        run -1 dd if=in/$name of=mnt/in/$name bs=100 skip=1 seek=1 count=1 conv=notrunc,fsync
        run -1 c fs cat :/in/$name
    done
    c umount --force mnt
    start original cv-worker -c "$CLUSTER/curvine.yaml"
    until_ok 30 test -e "$CLUSTER/worker/clone"
    stop original
    run -1 cv-worker -c "$CLUSTER/curvine.yaml" rejoin
    has "may be the original"
    stop twin
    cv-worker -c "$CLUSTER/curvine.yaml" adopt
    cluster_start
    until_ok 30 eval 'c fs df --json | jq -ne "input[0] | .state == \"up\" and .host != \"twin\""'
    all_is_there
}

@test "a reinstalled worker's old id is removed as advised" {
    cluster 3 'worker_down_ms: 3s'
    make_files
    c fs put -r in :/
    port=$(sed -n 's/.* listening on 127.0.0.1:\([0-9]*\) .*/\1/p' "$CLUSTER/log/worker-2.log" | tail -1)
    sed -i "s/^  port: 0/  port: $port/" "$CLUSTER/worker-2.yaml"
    kill_worker 2
    rm -r "$(dir_of 2)"
    cv-worker -c "$CLUSTER/worker-2.yaml" format --cluster "$(c raft status --json | jq -r .cluster)"
    cluster_start
    mend WORKER_DOWN
    grep "node remove $(id_of 2)" problem.json
    healthy
    all_is_there
    c node drain "$(id_of 3)"
    c fs df | grep -E "^$(id_of 3) +draining .* [0-9]%"
}

@test "a frozen client is evicted, and its lock is free" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    local_cluster
    mkdir "$CLUSTER"/{a,b}
    start a env -C "$CLUSTER" cv-fuse -c "$CLUSTER/curvine.yaml" :/ ./a/
    until_ok 20 mountpoint "$CLUSTER/a"
    c mount restart "$CLUSTER/a"
    c mount :/ "$CLUSTER/b"
    echo kept >"$CLUSTER/b/f"
    start holder flock -F "$CLUSTER/a/f" sleep 1000
    until_ok 20 eval 'c fs locks :/f | grep holds'
    session=$(c fs locks :/f --json | jq -r '.[0].session')
    [ "$(c node evict -n "$(hostname)" --json | jq '[.[] | select(.mount_point)] | length')" = 2 ]
    signal_mount STOP "${started[a]}"
    run -1 flock -n "$CLUSTER/b/f" true
    c node evict "$session"
    run flock -n "$CLUSTER/b/f" true
    signal_mount CONT "${started[a]}"
    [ "$status" = 0 ]
    run -1 c node evict "$session"
    until_ok 20 eval 'c log audit | grep evict'
    stop holder
    until_ok 20 grep kept "$CLUSTER/a/f"
    c umount "$CLUSTER/a"
}
