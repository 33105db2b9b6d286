#!/usr/bin/env bats
# No kernel uses a name after another host has removed it, also if no lease on the directory covers that name.
# run-bats: 25 s
load ../lib
load ../own-cluster
load ../catalog

# Their kernels keep names for a whole lease. The first one, a, makes the changes.
mounts() { # NAME...
    local name
    for name; do
        host "$name" -s fuse.entry_timeout_ms=60s -s fuse.attr_timeout_ms=60s "${options[@]}"
        ln -s "$CLUSTER/$name" "$name"
    done
}

leases_of() { # DURATION
    sed "s/^  lease_ms: .*/  lease_ms: $1/" "$CV_ROOT/tests/system/timers.yaml" >timers.yaml
    export CV_TEST_DEFAULTS=$PWD/timers.yaml
}

job() {
    echo old >old
    c fs mkdir -p :/job/ckpt
    c fs put old :/job/ckpt/rank
    c fs put old :/job/log
}

look() { stat "$1"/job/{ckpt/rank,log} >/dev/null; }

rotate() {
    mv a/job/log a/job/log.1
    mv a/job/ckpt a/job/ckpt.old
    mkdir a/job/ckpt
}

writes_spare_old_files() { # MOUNT
    echo new | tee "$1"/job/{ckpt/rank,log}
    run c fs cat :/job/{ckpt.old/rank,log.1,ckpt/rank,log}
    echo "${lines[*]}"
    [ "${lines[*]}" = "old old new new" ]
}

# The next change makes the directory shared-hot. The kernel of d has none of its names.
crowd() {
    long_leases
    CV_TEST_BOUNDS=meta_lease_holders=2 up
    job
    mounts a b d
    stat {a,d}/job
    look b
}

@test "the rename makes the directory shared-hot" {
    crowd
    rotate
    writes_spare_old_files b
}

@test "the directory is shared-hot, and its names still come from the kernel's cache" {
    crowd
    touch a/job/hot
    mounts e f
    look e
    ls -l f/job
    lookups() { requests_of master lookup; }
    costs 0 lookups look e
    rotate
    [ ! -e f/job/log ]
    writes_spare_old_files e
}

@test "a host has itself made the names in a shared-hot directory" {
    local name
    crowd
    touch a/job/hot
    mounts e
    touch e/job/{created,temporary}
    mkdir e/job/directory
    mkfifo e/job/fifo
    ln -s log e/job/symlink
    ln e/job/log e/job/link
    mv e/job/{temporary,renamed}
    for name in created directory fifo symlink link renamed; do
        mv "a/job/$name" "a/job/$name.old"
        run ! stat "e/job/$name"
    done
}

@test "the caller may not read the directory" {
    needs_root "another user"
    long_leases
    up
    job
    mounts a
    options=(-s fuse.allow_other=true)
    mounts b
    chmod 733 a/job
    chmod 666 a/job/log
    as_other() { env -C b setpriv --reuid 1234 --regid 1234 --clear-groups "$@"; }
    as_other stat job/log
    mv a/job/log a/job/log.1
    as_other tee job/log <<<new
    [ "$(c fs cat :/job/log.1)" = old ]
}

with_full_table() { # BOUNDS
    long_leases
    CV_TEST_BOUNDS=$1 up
    job
    c fs mkdir :/{1..40}
    mounts a b
    stat b/{1..40} >/dev/null
    look b
    rotate
    writes_spare_old_files b
}

@test "the lease table is full" {
    with_full_table meta_lease_bytes=1024
}

@test "the lease table is full, and the name leases are used up" {
    with_full_table meta_lease_bytes=1024,meta_name_lease_bytes=1024
}

@test "an attachment has been added" {
    long_leases
    up
    job
    mounts a b
    look b
    mkdir store
    c mount "file://$PWD/store" :/store --mode fs
    rotate
    writes_spare_old_files b
}

@test "an attachment has changed, and the name came from its catalog" {
    local file
    data_set 400 2 1h --mode fs
    mounts a b
    file=set/$(env -C "$store" find p000/d000001 -type f -print -quit)
    env -C "$store" find p000/d000000 -type f | env -C a/set xargs cat >/dev/null
    stat "a/$file"
    c mount update --param max_staleness=2h :/set
    mv "b/$file" "b/$file.old"
    [ ! -e "a/$file" ]
}

@test "a refresh removes a name of a shared-hot directory" {
    long_leases
    CV_TEST_BOUNDS=meta_lease_holders=2 up
    mkdir store
    echo old >store/log
    c mount --mode fs "file://$PWD/store" :/job --param max_staleness=1h
    c fs ls :/job
    mounts a d e
    stat {a,d,e}/job
    touch a/job/hot
    c sync flush
    mounts b
    {
        rm store/log
        c refresh :/job
        [ ! -e b/job/log ]
    } 5<b/job/log # so the old file stays
}

@test "a refresh waits for the mounts that have a removed name" {
    leases_of 3s
    up
    mkdir store
    echo old >store/log
    c mount --mode fs "file://$PWD/store" :/job --param max_staleness=1h
    mounts b
    stat b/job/log
    frozen=$(daemon_of "${started[b]}")
    kill -STOP "$frozen"
    rm store/log
    c refresh :/job
    [ "$(master_metric curvine_master_leases_run_out_total)" = 1 ]
}

@test "the leader changes" {
    leases_of 3s
    up --masters 3
    job
    mounts a b
    local leader=$(pid_of "master$(leader_suffix)")
    look b
    kill -9 "$leader"
    rotate
    writes_spare_old_files b
}

@test "the queue of notices overflows" {
    local names=("$(printf %0200d 0)"{1..100}) name
    needs_root chattr
    CV_TEST_BOUNDS=meta_notice_bytes=512 up
    job
    mounts a b
    env -C a/job touch "${names[@]}"
    env -C a/job ln "${names[@]}" ..
    chattr +i a/job/log # so the directory stays
    env -C b/job stat "${names[@]}" >/dev/null
    run ! c fs rm -r :/job
    for name in "${names[@]}"; do [ ! -e "b/job/$name" ]; done
}

@test "a notice is lost with its connection" {
    local port=$(free_port) master
    up
    job
    mounts a
    master=$(c node list --json | jq -r '.[] | select(.role == "master").address')
    start link "$CV_ROOT/tests/support/tools/odd-link" "$port" "${master##*:}" "$PWD/state"
    until_ok 20 grep -q ready link.log
    options=(-s "cluster.masters=127.0.0.1:$port" -s cluster.run_dir=/nonexistent)
    mounts b
    look b
    ln -s refusing state
    rotate 3>&- &
    local rotation=$!
    until_ok 20 c fs stat :/job/log.1
    rm state
    wait "$rotation"
    writes_spare_old_files b
}
