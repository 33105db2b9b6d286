#!/usr/bin/env bats
# A file whose object is gone (vanished.bats) meets restarts, a failover, the trash and replicas.
# The last whole checkpoint must stay in the bucket until the user decides, and far deletions must go on.
# run-bats: 60 s
load ../lib
load ../s3
load ../writeback

attach_run() { # [OPTION...]
    s3_start data
    seq 20000 >content
    for key in run/tmp/{lost,whole} run/old/shard job/{1,2,3,stays}; do s3_put data $key content; done
    attach --mode fs --param fence=4s "$@" # a step of a killed daemon waits for the fence
    ls -R m
}

# The new checkpoint loses an object before its rename, so the old one is the only whole one.
replace_checkpoint() {
    s3_delete data run/tmp/lost
    mv m/run/tmp m/run/new
    rm -r m/run/old
    only_near_deletions_wait job/1
}

is_blocked() {
    c sync errors --json | jq -ne 'input | map(.path) == [":/s/run/new/lost"] and (.[0].reason | test("held this file"))'
}

old_checkpoint_waits() {
    c sync status --files --json | jq -ne 'any(input[]; .path == ":/s/run/old/shard" and .waits_for == ":/s/run/new/lost")'
}

# The far deletion is the later one, so it has overtaken that of the old checkpoint.
only_near_deletions_wait() { # FAR_KEY
    rm "m/$1"
    until_ok 30 test ! -e "$s3_data/data/$1"
    s3_get data run/old/shard | cmp - content
    until_ok 30 is_blocked
    until_ok 30 old_checkpoint_waits
}

# bats test_tags=long
@test "the old checkpoint stays and far deletions go on after the master and the worker are killed" {
    attach_run
    replace_checkpoint
    kill_and_start master
    only_near_deletions_wait job/2
    kill_and_start worker
    c sync retry :/s
    only_near_deletions_wait job/3
    rm m/run/new/lost
    saved
    keys_are "job/stays run/new/whole"
    s3_get data run/new/whole | cmp - content
}

# bats test_tags=long
@test "the old checkpoint stays and far deletions go on after a failover" {
    up --masters 3
    attach_run
    replace_checkpoint
    leader=$(leader_suffix)
    kill_daemon "master$leader"
    kill_daemon "journal$leader"
    only_near_deletions_wait job/2
    echo again >m/run/new/lost
    saved
    keys_are "job/3 job/stays run/new/lost run/new/whole"
    [ "$(s3_get data run/new/lost)" = again ]
}

@test "the old checkpoint stays if the trash is purged, and the blocked file can go to the trash" {
    attach_run
    c trash keep :/s 24h
    replace_checkpoint
    c trash purge :/s/run/old
    only_near_deletions_wait job/2
    rm m/run/new/lost
    saved
    c trash purge :/s
    saved
    keys_are "job/3 job/stays run/new/whole"
}

@test "the user can restore the old checkpoint from the trash, and remove the new one" {
    attach_run
    c trash keep :/s 24h
    replace_checkpoint
    c trash restore :/s/run/old
    rm -r m/run/new
    saved
    c trash purge :/s
    saved
    keys_are "job/2 job/3 job/stays run/old/shard"
    s3_get data run/old/shard | cmp - content
    cmp m/run/old/shard content
}

has_two_replicas() { # PATH
    c fs blocks "$1" --json | jq -ne 'input | map(select(.state != "stale").worker) | unique | length == 2'
}

# bats test_tags=long
@test "the old checkpoint stays while a worker is dead, and the other replica saves the rewritten file" {
    up --workers 2
    attach_run --replicas 2
    replace_checkpoint
    kill_daemon worker-2
    only_near_deletions_wait job/2
    cluster_start
    c sync pause
    seq 30000 >again
    dd if=again of=m/run/new/lost conv=fsync
    until_ok 30 has_two_replicas :/s/run/new/lost
    kill_daemon worker
    s3_get data run/old/shard | cmp - content
    c sync resume
    saved
    keys_are "job/3 job/stays run/new/lost run/new/whole"
    s3_get data run/new/lost | cmp - again
}
