#!/usr/bin/env bats
# Replicas on a disk that has failed do not count, and data on an absent disk is not lost.
# run-bats: 15 s
load ../lib
load ../replicas
load ../advice

@test "the replicas of a worker's only disk are copied when it fails, although nobody writes" {
    cluster 3
    make_files
    c fs put -r in :/in
    c mount "file://$PWD/in" :/bucket
    repaired
    read -r dead other < <(holders :/in/70001)
    find "$(dir_of "$dead")" -type f -not -path '*/index/*' -exec truncate -s 0 {} +
    rm -r "$(dir_of "$dead")"
    raised WORKER_TROUBLE
    grep "cv cluster init" problem.json
    all_is_there :/bucket
    until_ok 30 c node ok-to-stop "$(id_of "$other")"
    kill_worker "$other"
    all_is_there
}

@test "the last good replica may not stop until the other disk is back" {
    cluster 2
    make_files
    c fs put -r in :/in
    repaired
    mv "$(dir_of 2)" "$CLUSTER/away"
    raised REPLICAS_MISSING
    run -3 c node ok-to-stop "$(id_of 1)"
    has "files would be unreadable"
    has "try: cv --dir $CLUSTER node drain HOST; for files of a bucket: cv --dir $CLUSTER sync flush"
    c node ok-to-stop "$(id_of 2)"
    mv "$(dir_of 1)" "$CLUSTER/away-too"
    until_ok 20 eval 'c node ok-to-stop "$(id_of 2)" 2>&1 | grep "files would be unreadable"'
    kill_worker 1
    mv "$CLUSTER/away-too" "$(dir_of 1)"
    kill_worker 2
    mv "$CLUSTER/away" "$(dir_of 2)"
    cluster_start
    healthy
    until_ok 30 c node ok-to-stop "$(id_of 1)"
}

@test "files on an absent disk are lost only when it is given up" {
    cluster 1
    cp "$CLUSTER/curvine.yaml" one-disk.yaml
    sed -i "s|^  dirs: \[|&\"[SSD:256MiB]$CLUSTER/disk\", |" "$CLUSTER/curvine.yaml"
    kill -HUP "$(worker_pid 1)"
    until_ok 20 eval 'c fs df --volumes | grep "serving.*/disk"'
    mkdir in
    for n in {1..16}; do head -c 2M /dev/urandom >in/$n; done
    c fs put -r in :/in
    c local down
    mv "$CLUSTER"/{disk,away}
    mkdir "$CLUSTER/disk"
    cluster_start
    until_ok 20 grep "should be here and are not" "$CLUSTER/log/worker.log"
    run ! all_is_there
    mv -T "$CLUSTER"/{away,disk}
    kill -HUP "$(worker_pid 1)"
    until_ok 20 all_is_there
    healthy

    mv "$CLUSTER"/{disk,away}
    raised WORKER_TROUBLE
    has_codes WORKER_TROUBLE
    cp one-disk.yaml "$CLUSTER/curvine.yaml"
    kill -HUP "$(worker_pid 1)"
    raised DATA_LOST
}

@test "health names a forgotten drain, and ok-to-stop takes a master as it is listed" {
    cluster 2
    c node drain local-2
    until_ok 20 eval 'c cluster status | grep "workers:.*, 1 draining"'
    mend TOO_FEW_HOSTS
    healthy
    run -3 c node ok-to-stop "$(nodes_of master)"
    has "the cluster would stop"
    run -3 c node ok-to-stop "$(nodes_of master address)"
}

@test "a replica whose file is truncated before it has checksums is not read, and is repaired" {
    cluster 2
    head -c 3M /dev/urandom >good
    c fs put --sync good :/f
    for n in 1 2; do
        repaired
        truncate -s 1500000 "$(dir_of $n)"/written/*
        c fs cat :/f | cmp - good
        until_ok 30 c fsck --repair -y
        until_ok 30 cmp "$(dir_of $n)"/written/* good
    done
}
