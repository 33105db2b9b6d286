#!/usr/bin/env bats
# A cache that is full of data which is nowhere else: what is said, and that deleting helps at once.
# run-bats: 26 s

load ../lib

setup() {
    why=$(no_fuse)
    [ -z "$why" ] || skip "$why"
    cluster_new
    mkdir "$CLUSTER/mnt"
    cluster_start --capacity 128MiB
    cv --dir "$CLUSTER" mount :/ "$CLUSTER/mnt" 3>&-
    cd "$CLUSTER/mnt"
}

teardown() {
    cd /
    cluster_remove
    [ -z "${DISK:-}" ] || umount "$DISK"
}

is_full() {
    [ "$(df --output=avail -B 1M . | tail -n 1)" -le 40 ]
}

nearly_full() {
    cv --dir "$CLUSTER" cluster status | grep "a disk is nearly full"
}

# bats test_tags=long
@test "on a full cache a file that is deleted makes space for the next at once" {
    head -c 40M /dev/urandom > "$CLUSTER/file"
    cp "$CLUSTER/file" one
    cp "$CLUSTER/file" two
    until_ok 10 is_full
    head -c 60M /dev/urandom > "$CLUSTER/large"
    run ! cp "$CLUSTER/large" three
    has "No space left on device"
    run -1 cv --dir "$CLUSTER" fs put "$CLUSTER/large" :/four
    has "cv --dir $CLUSTER fs df"
    for _ in 1 2 3; do
        rm -f one two three
        cp "$CLUSTER/large" one
        cmp "$CLUSTER/large" one
        cp "$CLUSTER/file" two
    done
}

# Each append begins 100 bytes before the end of a MiB, so the one that fills the cache has space for its beginning.
@test "appends that fill the cache count exactly the bytes that are in the file" {
    python3 - <<'END'
import errno, os
log = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
counted = os.write(log, b"x" * ((1 << 20) - 100))
try:
    while True:
        counted += os.write(log, b"x" * (3 << 20))
except OSError as e:
    assert e.errno == errno.ENOSPC, e
os.fsync(log)
assert os.fstat(log).st_size == counted, (os.fstat(log).st_size, counted)
END
}

takes_no_clients() {
    local status=0
    cv --dir "$CLUSTER" --timeout 2s fs mkdir :/x 2>"$BATS_TEST_TMPDIR/said" || status=$?
    cat "$BATS_TEST_TMPDIR/said"
    [ $status = 4 ] && grep -q "takes no clients now" "$BATS_TEST_TMPDIR/said"
}

# It fails if a daemon writes just then.
take_the_rest() {
    fallocate -l "$(df --output=avail -B 1 "$DISK" | tail -n 1)" "$DISK/other"
}

@test "a master whose disk is full is not called absent, and works again when there is space" {
    needs_root "to have a small disk"
    cd /
    cv local down --dir "$CLUSTER"
    DISK=$BATS_TEST_TMPDIR/disk
    mkdir "$DISK"
    mount -t tmpfs -o size=900M tmpfs "$DISK"
    rm -rf "$CLUSTER"
    mkdir "$DISK/c"
    ln -s "$DISK/c" "$CLUSTER" # a short name for its sockets
    cluster_start --capacity 64MiB
    cv --dir "$CLUSTER" fs mkdir :/before
    until_ok 10 take_the_rest
    until_ok 10 nearly_full
    run -0 answer_of 20 takes_no_clients # before that it takes new names, or refuses them with ENOSPC
    has "cv --dir $CLUSTER cluster status"
    lacks "local up"
    rm "$DISK/other"
    until_ok 20 cv --dir "$CLUSTER" --timeout 2s fs mkdir -p :/after
    cv --dir "$CLUSTER" fs stat :/before
    cv local down --dir "$CLUSTER"
}

start_on_full_disk() {
    run ! dd if=/dev/zero of="$DISK/other" bs=64K oflag=append conv=notrunc
    cluster_start
    c fs cat :/file | cmp - file
}

@test "a worker starts on a full file system, serves its data, and writes again when there is space" {
    needs_root "to have a small disk"
    cd "$BATS_TEST_TMPDIR"
    head -c 3M /dev/urandom >file
    c fs put --sync file :/file
    c local down
    DISK=$BATS_TEST_TMPDIR/disk
    mkdir "$DISK"
    mount -t tmpfs -o size=100M tmpfs "$DISK"
    mv "$CLUSTER/worker" "$DISK"
    ln -s "$DISK/worker" "$CLUSTER/worker"
    cluster_start
    mkdir store
    head -c 10K file >store/small
    c mount "file://$PWD/store" :/b
    for space in log ballast none; do # what the index can take
        rm -f "$DISK/other"
        run ! grep "write the index" "$CLUSTER/log/worker.log"
        until_ok 20 test -s "$DISK/worker/index/ballast"
        until_ok 20 c fs put --sync file :/$space
        [ $space != none ] || c fs cat :/b/small | cmp - store/small
        if [ $space = log ]; then kill_daemon worker; else c local down; fi
        [ $space = ballast ] || rm -f "$DISK/worker/index/ballast"
        start_on_full_disk
    done
    c fs cat :/b/small | cmp - store/small
    c mount :/ "$CLUSTER/mnt"
    cmp "$CLUSTER/mnt/none" file
    grep "write the index.*retrying" "$CLUSTER/log/worker.log"
    run -1 c fs put --sync file :/refused
    has "space"
    rm "$DISK/other"
    until_ok 20 c fs put --sync file :/later
    c fs cat :/later | cmp - file
    [ -s "$DISK/worker/index/ballast" ]
    kill_and_start worker
    c fsck
    run ! grep 'data directory failed' "$CLUSTER/log/worker.log"
}

@test "deleted files release their space when the master has forgotten their removals" {
    cd /
    cv local down --dir "$CLUSTER"
    CV_TEST_BOUNDS=master_drops=1 cluster_start
    cv --dir "$CLUSTER" mount :/ "$CLUSTER/mnt" 3>&-
    head -c 200K /dev/urandom | tee "$CLUSTER"/mnt/{a,b}{1..10} >/dev/null
    rm "$CLUSTER"/mnt/b* # the worker's check at its start may find these, and is past the others then
    until_ok 10 eval '[ "$(ls "$CLUSTER/worker/written" | wc -l)" = 10 ]'
    rm "$CLUSTER"/mnt/a*
    until_ok 10 eval '[ -z "$(ls "$CLUSTER/worker/written")" ]'
}
