#!/usr/bin/env bats
# run-bats: 100 s, long, once, memory
# Sequences of the calls that change the length of a block. Afterwards the worker has to know that length from its rows.
load ../system/lib
load ../system/s3
load ../system/writeback
load model
load sequences

# Only a writer makes the worker compare its length with the master's.
write_again() {
    find reference m -type f | python3 -c 'import sys
for path in sys.stdin.read().split():
    with open(path, "r+b") as f:
        f.write(b"again")'
}

# The worker syncs each second, so each case gets its own kill, at once.
@test "blocks of several chunks, and a kill of the worker that no fsync precedes" {
    declare -f pid_of cluster_start >restart
    echo 'set -e; read -r pid <worker.pid; kill -9 $pid; tail --pid=$pid -s 0.02 -f /dev/null
        cluster_start; pid_of worker >worker.pid' >>restart
    block=4MiB afterwards=write_again enumerate scratch --after-each "bash restart" --states new \
        --calls write_farther,truncate_to_far,punch_far
}

# Unlike cv free, an eviction leaves the row of a written block.
evict_and_fetch() {
    saved
    await_heartbeats "$(http_ports worker c/curvine.yaml)"
    c mount --mode scratch :/full
    run ! c fs put - :/full/filler </dev/zero # it removes what it has written
    find reference m -type f -exec truncate -s 9000 {} +
    twin compare reference m2
    saved
    c verify -r :/s
    kill_and_start worker
}

@test "saved blocks are evicted and fetched again" {
    capacity=128MiB afterwards=evict_and_fetch enumerate fs --length 3 --states bundled,large \
        --calls write_small,write_large,truncate_to_small,truncate_to_large,punch,close
}
