#!/usr/bin/env bats
# The repair at its edges: the last replica in sync is lost, a rate limit, a closed cluster; and space that a restart must not keep.
# run-bats: 25 s, long
load ../lib
load ../replicas

mounted() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    M=$CLUSTER/mnt
    mkdir "$M"
    c mount :/ "$M"
}

has_holders() { [ "$(holders "$2" | wc -w)" = "$1" ]; }

@test "when the last replica in sync is lost, cv fsck offers the stale one, and takes it only with --accept-stale" {
    cluster 2 'worker_down_ms: 1s'
    make_files
    mounted
    cp in/2097152 "$M/f"
    sync "$M/f"
    kill_worker 1
    dd if=in/5000 of="$M/f" conv=notrunc,fsync status=none
    [ "$(holders :/f)" = 2 ]
    c umount "$M"
    kill_worker 2
    start first cv-worker -c "$CLUSTER/curvine.yaml"
    until_ok 20 grep -q 'registered with' first.log
    until_ok 20 health_has DATA_UNREACHABLE
    run -3 c fsck --repair --delete-lost --yes
    has REPLICA_STALE
    has --accept-stale
    run -2 c fsck --repair --accept-stale --delete-lost
    run -3 c fsck --repair --accept-stale --yes # worker 2 is still down
    c fs cat :/f | cmp - in/2097152
    stop first
    cluster_start
    until_ok 30 eval 'is_repaired && [ "$(holders :/f)" = "1 2" ]'
    each_alone 2 eval 'c fs cat :/f | cmp - in/2097152'
}

@test "cv fsck offers no stale replica while the worker in sync is up and only does not respond" {
    cluster 2 'worker_down_ms: 10m'
    make_files
    mounted
    cp in/2097152 "$M/f"
    sync "$M/f"
    kill_worker 1
    dd if=in/5000 of="$M/f" conv=notrunc,fsync status=none
    dd if=in/5000 of=in/2097152 conv=notrunc status=none
    c umount "$M"
    kill_worker 2
    start first cv-worker -c "$CLUSTER/curvine.yaml"
    until_ok 20 grep -q 'registered with' first.log
    run ! c fsck --repair --accept-stale --yes
    lacks REPLICA_STALE
    [ "$(holders :/f)" = 2 ]
    stop first
    cluster_start
    c fs cat :/f | cmp - in/2097152
}

@test "the replicas that stay after a surplus are on different racks" {
    cluster 3
    c local down
    for n in 1 2 3; do
        config=$CLUSTER/curvine.yaml
        [ $n = 1 ] || config=$CLUSTER/worker-$n.yaml
        sed -i "s/^worker:/&\n  rack: r$((n / 3))/" "$config"
    done
    cluster_start
    mkdir in
    for n in $(seq 12); do head -c 9000 /dev/urandom >"in/$n"; done
    c node drain "$(id_of 3)" # so the first two replicas share a rack
    c mount --mode scratch --replicas 2 :/s
    c fs put -r in :/s/in
    c node resume "$(id_of 3)"
    for count in 3 2; do
        c mount update :/s --replicas $count
        for n in $(seq 12); do until_ok 30 has_holders $count ":/s/in/$n"; done
    done
    for n in $(seq 12); do [[ $(holders ":/s/in/$n") = [12]" 3" ]]; done
}

@test "in a closed cluster the repair works, and keeps to worker.repair_rate" {
    cluster 2
    c auth close
    c mount --mode scratch --replicas 1 :/s
    c config set worker.repair_rate=1KiB
    for n in 1 2; do until_ok 20 grep -q 'repair_rate is now' "$CLUSTER/log/$(name_of $n).log"; done
    make_files
    c mount --mode scratch --replicas 1 :/t
    c fs put -r in :/s/in
    c fs put -r in :/t/in
    c mount update :/s --replicas 2
    until_ok 30 eval '[ "$(holders :/s/in/5000003)" = "1 2" ]'
    c mount update :/t --replicas 2
    until_ok 20 eval '! is_repaired'
    run ! until_ok 2 is_repaired # it owes an hour for its first batch
    c config unset worker.repair_rate
    until_ok 30 eval 'is_repaired && [ "$(holders :/t/in/5000003)" = "1 2" ]'
    each_alone 2 eval 'all_is_there :/s/in && all_is_there :/t/in'
}

worker_says() {
    local port
    port=$(sed -n '/^worker:/,$s/^  http_port: //p' "$CLUSTER/curvine.yaml" | head -1)
    curl -s "http://127.0.0.1:$port/status" | tee /dev/stderr | jq -ne "input | .. | objects | select(has(\"exports\")) | $1"
}

@test "a file that a reader holds over a worker's restart gives its space back" {
    cluster 1
    mkdir "$CLUSTER/bucket"
    head -c 8M /dev/urandom >"$CLUSTER/bucket/f"
    c mount "file://$CLUSTER/bucket" :/b
    mounted
    exec 7<"$M/b/f"
    cmp - "$CLUSTER/bucket/f" <&7
    kill_worker 1
    (cluster_start 7<&-)
    exec 7<&-
    c umount "$M"
    until_ok 20 worker_says '.exports == 0'
    c free :/b/f
    until_ok 20 worker_says '.used_bytes < 1048576'
}
