#!/usr/bin/env bats
# Own directories: a mount answers changes below a directory that it has made, and tells the leader afterwards.
# A stopped master shows what needs none. tests/unit/client/test_delegation_sim.c has the protocol.
# run-bats: 65 s
load ../lib
load ../own-cluster

# Two mounts. Their terms outlast any test, unless the lease is given.
hosts_up() {
    up
    set_master lease_ms "${1:-60s}\n  own_dir_ms: 1s"
    host a
    host b
    A=$CLUSTER/a B=$CLUSTER/b
}

# Make $A/DIR, and let it become the mount's own.
claim() { mkdir "$A/$1" && head -c 5000 /dev/urandom >"$A/$1/first" && sync "$A/$1"; }
freeze() { frozen=$(pid_of "$1") && kill -STOP "$frozen"; }
thaw() { kill -CONT "$frozen"; }
describe() { (cd "$1" && shopt -s globstar && stat -c '%N %A %h %u %y %z %s' . ./** && cksum first linked copy/f); }
master_is_gone() { [ -z "$(pid_of master)" ]; }

make_tree() {
    mkdir -p tree/{x,y/z}
    for n in $(seq 30); do head -c $((n * n * 20)) /dev/urandom | tee "tree/x/$n" >"tree/y/z/$n"; done
    ln tree/x/1 tree/y/linked
    ln -s x/2 tree/symlink
    chmod 555 tree/y/z
    tar cf tree.tar tree
    chmod 755 tree/y/z
}

@test "changes need no master, fsync does, and another host sees what this one has shown" {
    hosts_up
    claim d
    freeze master
    (cd "$A/d" && mkdir -p x/y && echo one >x/f && echo two >>x/f && cp -a x copy && ln x/f linked && ln -s x/f symlink &&
        mv x/y copy/z && echo three >copy/f && chmod 600 linked && rm x/f && rmdir x)
    run -124 timeout 0.5 sync "$A/d"
    timeout $((10 * ${CV_PATIENCE:-1})) cp "$A"/d/{first,late} # a block needs none either, after that pause
    describe "$A/d" >early
    thaw
    describe "$B/d" | diff early -
    [ "$(cat "$B"/d/{linked,copy/f} | xargs)" = "one two three" ]
    rm "$B/d/linked" && chmod 640 "$B/d/copy/f"
    [ ! -e "$A/d/linked" ]
    [ "$(stat -c %a "$A/d/copy/f")" = 640 ]
}

# The leader itself makes that request every second, to find the losers of write conflicts.
@test "listing the trash of an --rw attachment recalls no directory" {
    hosts_up
    mkdir store
    c mount "file://$PWD/store" :/rw --rw
    claim d
    c trash list :/rw
    freeze master
    timeout $((10 * ${CV_PATIENCE:-1})) mkdir "$A/d/x" || refused=1
    thaw
    [ -z "${refused:-}" ]
}

log_index() { master_metric curvine_master_committed_index; }
log_has_passed() { [ "$(log_index)" -gt "$1" ]; }

# bats test_tags=long
@test "a steady run of changes costs a log entry every 50 ms, and is reported without a recall" {
    hosts_up
    claim d
    local before began=${EPOCHREALTIME/./}
    before=$(log_index)
    seq 500 | xargs -I{} ln -s target "$A/d/{}"
    until_ok 10 log_has_passed "$before"
    [ $(($(log_index) - before)) -le $(((${EPOCHREALTIME/./} - began) / 50000 + 8)) ]
}

worker_lacks() { ! grep -rq "$1" "$CLUSTER/worker/files"; }

@test "a small file that is truncated and then written large keeps its blocks" {
    hosts_up
    yes 'a marker' | head -c 3000000 >marker
    head -c 300000 /dev/urandom >large
    c fs put marker :/marker
    run ! worker_lacks 'a marker'
    claim d
    echo small >"$A/d/f"
    cat large >"$A/d/f"
    sync "$A/d/f"
    # A worker carries out truncations and removals in order.
    c fs rm :/marker
    until_ok 30 worker_lacks 'a marker'
    cmp large "$B/d/f"
}

@test "with --names sync every change waits" {
    up
    A=$CLUSTER/a
    mkdir "$A"
    run -2 c mount --names later :/ "$A"
    c mount --names sync :/ "$A" 3>&-
    claim d
    freeze master
    run timeout 0.5 mkdir "$A/d/x"
    thaw
    [ "$status" = 124 ]
}

@test "every change waits in an attachment with the ack mode quorum" {
    hosts_up
    c mount --mode scratch --ack-mode quorum :/strict
    claim strict/d
    freeze master
    run timeout 0.5 mkdir "$A/strict/d/x"
    thaw
    [ "$status" = 124 ]
}

# A mount answers from its log, and then the master and something of the mount are killed.
lose_with_master() { # COMMAND...
    claim d
    freeze master
    for n in $(seq 50); do echo "$n" >"$A/d/$n"; done
    "$@"
    kill -9 "$frozen"
    until_ok 20 master_is_gone
    up
    [ "$(cd "$B/d" && seq 50 | xargs cat)" = "$(seq 50)" ]
    c fsck
}

@test "a killed cv-fuse loses nothing that it has acknowledged, even when the master dies too" {
    hosts_up
    lose_with_master stop a KILL
}

@test "a killed daemon loses nothing that it has acknowledged, even when the master dies too" {
    hosts_up
    lose_with_master kill -9 "$(daemon_of "${started[a]}")"
    grep 'the cluster has them now' a.log
    [ "$(cat "$A/d/50")" = 50 ]
}

@test "a sleeping host loses its directories when another waits; its next fsync says what is lost" {
    hosts_up 3s
    claim d
    freeze master
    echo early >"$A/d/lock"
    signal_mount STOP "${started[a]}"
    kill -9 "$frozen"
    until_ok 20 master_is_gone
    up
    (set -o noclobber && echo other >"$B/d/lock")
    signal_mount CONT "${started[a]}"
    until_ok 20 grep 'changes in own directories' a.log
    run -1 sync "$A/d"
    has 'Input/output error'
    sync "$A/d"
    [ "$(cat "$A/d/lock")" = other ]
    cmp "$A/d/first" "$B/d/first"
}

@test "a tree is unpacked past the least bounds, and open files outlive their names and the giving back" {
    CV_TEST_BOUNDS=own_bytes=8192,own_changes=2,own_log_bytes=131072,own_message_changes=1,meta_own_ids=3 hosts_up
    make_tree
    tar xf tree.tar -C "$A"
    tar df tree.tar -C "$A"
    tar df tree.tar -C "$B"
    claim d
    cp tree/x/30 "$A/d/f"
    exec 7<"$A/d/f" 8>"$A/d/log"
    cat tree/x/29 >&8
    rm "$B/d/f"
    cat tree/x/28 >&8
    cmp - tree/x/30 <&7
    exec 7<&- 8>&-
    cat tree/x/29 tree/x/28 | cmp - "$B/d/log"
    c fsck
}

@test "write-back, the trash and detaching wait for changes that the mount has not reported yet" {
    hosts_up
    make_tree
    mkdir bucket
    c mount --mode fs "file://$PWD/bucket" :/fs
    c mount --mode scratch :/scratch
    cp -rL tree "$A/fs/"
    c sync flush
    diff -r tree bucket/tree
    claim scratch/d
    rm "$A/scratch/d/first"
    c trash list :/scratch | grep d/first
    c umount --yes --force :/scratch
    run ! touch "$A/scratch/d/late"
    run ! grep 'cannot execute' "$CLUSTER"/log/*master*
}
