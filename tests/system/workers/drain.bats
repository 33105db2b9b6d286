#!/usr/bin/env bats
# cv node drain, remove and resume: a worker leaves, and every byte that was written to it stays readable.
# run-bats: 75 s
load ../lib

# Each test has a cluster whose first worker, $OLD, gets all data. The master lists three rows a page.
setup() {
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
    export CV_TEST_BOUNDS=master_drain_rows=3
    cluster_new
    cluster_start --capacity 256MiB > up.log
    c local down
    sed -i 's/^master:/&\n  worker_heartbeat_ms: 100ms\n  worker_down_ms: 1m\n  lease_ms: 500ms\n  block_bytes: 2MiB/' "$CLUSTER/curvine.yaml"
    [[ $BATS_TEST_DESCRIPTION != *"a dead worker"* ]] || sed -i 's/worker_down_ms: 1m/worker_down_ms: 5s/' "$CLUSTER/curvine.yaml"
    cluster_start > up.log
    OLD=$(workers | jq -r .node)
    mkdir in
    for size in 5000 70001 2097152 5000003; do head -c $size /dev/urandom > in/$size; done
    c fs put -r in :/in
}

teardown() {
    exec 7>&- 8>&-
    for name in "${!started[@]}"; do stop "$name" KILL || true; done
    cluster_remove
}

workers() { c node list --json | jq -c '.[] | select(.role == "worker")'; }
old_is() { [ "$(workers | jq -r --arg id "$OLD" 'select(.node == $id).state')" = "$1" ]; }
new_is_up() { workers | jq -e --arg id "$OLD" 'select(.node != $id).state == "up"' | grep true; }
kill_old() { kill -9 "$(c local status --json | jq '.[] | select(.daemon == "cv-worker").pid')"; }
all_is_there() { rm -rf out && c fs get -r :/in out && diff -r in out; }

add_worker() {
    local worker=(cv-worker -c "$CLUSTER/curvine.yaml" -s "worker.dirs=$CLUSTER/new" -s worker.http_port=0 -s "worker.socket=$CLUSTER/new.sock")
    [ -d "$CLUSTER/new" ] || "${worker[@]}" format --cluster "$(c cluster status --json | jq -r .cluster)"
    start new "${worker[@]}" 7>&- 8>&-
    until_ok 20 new_is_up
}

@test "a drain moves all written data; the state survives restarts; a removed worker stays out" {
    add_worker
    before=$(c fs stat :/in/5000003 --json)
    [ "$(c node remove --dry-run "$OLD" --json | jq -c '[.left, .files_left]')" = '[7172156,4]' ]
    old_is up
    c local down && cluster_start # the rows come from the disk now
    [ "$(c node drain "$OLD" --json | jq -c '[.state, .moved, .left]')" = '["drained",7172156,0]' ]
    [ "$(c fs stat :/in/5000003 --json)" = "$before" ]
    c local down && cluster_start
    until_ok 20 old_is draining
    until_ok 20 c health
    c fs put -r in :/later
    [ "$(c node remove "$OLD" --json | jq -c '[.state, .moved]')" = '["removed",0]' ]
    until_ok 20 grep -rq --include='*.log' 'this worker was removed' "$CLUSTER"
    kill_old
    stop new KILL
    add_worker
    all_is_there
    c local down && cluster_start
    until_ok 20 c health
    old_is ''
}

@test "a file moves although the leader has not read the row of its former own directory" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir "$CLUSTER/m"
    start m cv-fuse -c "$CLUSTER/curvine.yaml" :/ "$CLUSTER/m"
    until_ok 20 test -d "$CLUSTER/m/in"
    mkdir "$CLUSTER/m/own"
    for i in {1..20}; do cp in/70001 "$CLUSTER/m/own/$i"; done
    c fs ls :/own
    add_worker
    c local down && cluster_start
    timeout 30 cv --dir "$CLUSTER" node drain "$OLD"
    stop m TERM
}

@test "a drain goes on when its terminal is closed" {
    add_worker
    kill -STOP "${started[new]}"
    start drain cv --dir "$CLUSTER" node drain "$OLD"
    until_ok 20 old_is draining
    stop drain HUP
    kill -CONT "${started[new]}"
    until_ok 30 eval '[ "$(c node remove --dry-run "$OLD" --json | jq .left)" = 0 ]'
    kill_old
    all_is_there
}

# The second worker is frozen until the command has ended, or says that it waits.
before_new_registers() { # ARGUMENT... of cv
    kill -STOP "${started[new]}"
    c local down && cluster_start
    rm -f early.log
    start early cv --dir "$CLUSTER" "$@"
    until_ok 20 eval '! alive early || grep "waiting for 1 of 2 workers" early.log'
    kill -CONT "${started[new]}"
    stop early 0
    cat early.log
    [ "$stopped" = 0 ]
}

# bats test_tags=long
@test "df and drain count on a worker that has not registered with a new leader yet" {
    add_worker
    c fs mkdir :/after # the new worker's row is committed before this
    before_new_registers fs df --json
    sed 1d early.log | jq -ne 'input | length == 3 and all(.capacity > 0)'
    before_new_registers node drain "$OLD"
    kill_old
    all_is_there
}

@test "refusals change nothing; a dead worker goes only by force, and resume brings its data back" {
    run -1 c node remove "$OLD"
    has "add a worker first"
    run -1 c node remove nobody
    has "there is no worker 'nobody'"
    has "fs df -o wide"
    run -2 c node remove
    has "fs df -o wide"
    c fs df -o wide | grep -w HOST
    run -2 c node drain "$OLD" --wait soon
    add_worker
    run -2 c node drain 127.0.0.1
    has "2 workers have the name"
    old_is up
    kill_old
    until_ok 20 old_is down
    run -1 c node remove "$OLD"
    has "has written data that no other worker has"
    [[ ${lines[-1]} == "  try: start it"* ]]
    run -0 c node remove --force "$OLD"
    has "its only worker is down"
    run ! c fs cat :/in/5000
    c node resume "$OLD"
    cluster_start
    until_ok 20 old_is up
    all_is_there
}

@test "a file that is open for writing moves too; holes stay holes, and an open reader goes on" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir "$CLUSTER/mnt"
    c mount :/in "$CLUSTER/mnt"
    for dir in in "$CLUSTER/mnt"; do
        dd if=in/70001 of="$dir/sparse" bs=1M seek=1 status=none
        fallocate --length 3MiB "$dir/reserved"
        cp in/2097152 "$dir/punched"
        fallocate --punch-hole --offset 1MiB --length 1MiB "$dir/punched"
    done
    exec 7> "$CLUSTER/mnt/log" 8< "$CLUSTER/mnt/5000003"
    cat in/70001 >&7
    add_worker
    (c node remove "$OLD" 7>&- 8>&-)
    kill_old
    cat in/5000 >&7
    exec 7>&-
    cmp - in/5000003 <&8
    [ "$(python3 -c 'import os; print(os.lseek(0, 0, os.SEEK_DATA))' < "$CLUSTER/mnt/sparse")" = 1048576 ]
    cat in/5000 >> "$CLUSTER/mnt/log"
    sync "$CLUSTER/mnt/log"
    cat in/70001 in/5000 in/5000 > in/log
    all_is_there
}

@test "a block that cannot be read is not moved as zeros, and its worker stays in the cluster" {
    c local down
    find "$CLUSTER/worker" -type f -size +60k -exec cmp -s -n 2097152 in/2097152 {} \; -delete
    cluster_start
    add_worker
    run -1 c node remove "$OLD"
    has "still keeps written data"
    has CV_DATA_DAMAGED
    [ "$(c node drain --dry-run "$OLD" --json | jq .left)" = 2097152 ]
    c fs rm :/in/2097152
    until_ok 20 c node remove "$OLD" # the master purges the rows a moment later
}

@test "a changed object that waits for its upload moves too, and reaches its bucket from the new worker" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir bucket "$CLUSTER/mnt"
    cp in/5000003 bucket/object
    c mount --mode fs "file://$PWD/bucket" :/b
    c sync pause :/b
    c mount :/b "$CLUSTER/mnt"
    for file in in/5000003 "$CLUSTER/mnt/object"; do dd if=in/5000 of="$file" bs=5000 seek=3 conv=notrunc status=none; done
    add_worker
    c node remove "$OLD"
    kill_old
    c fs cat :/b/object | cmp - in/5000003
    c sync resume :/b
    until_ok 60 cmp bucket/object in/5000003
}
