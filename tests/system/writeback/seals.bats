#!/usr/bin/env bats
# The store gets a file when its program has finished it, and not when a child exits or the mount dies.
# run-bats: 50 s
load ../lib
load ../writeback
load ../restart

setup_file() { :; } # no S3 server

teardown() {
    [ -n "$BATS_TEST_COMPLETED" ] || { c sync status --files; c sync errors; tail ./*.log; } || true
    end_started
    fusermount3 -uzq m || true
    c local down --force || true
}

attach_directory() { # OPTION...
    [ -d c ] || up
    mkdir store
    c mount "file://$PWD/store" :/s "$@"
    mount_it
}

up_with_short_sessions() {
    up
    cv local down --dir c
    sed -i 's/^master:$/&\n  session_timeout_ms: 5s/' c/curvine.yaml
    cluster_start
}

mount_it() {
    start fuse cv-fuse -c c/curvine.yaml :/s "$PWD/m"
    until_ok 20 mountpoint -q m
}

# It keeps writing until a write fails.
begin_rewrite() { # MODE of open()
    head -c 1M /dev/urandom >good
    cp good m/model
    saved
    start writer python3 -c 'import os, sys, time
with open("m/model", sys.argv[1], 0) as f:
    f.write(b"n" * 8192)
    os.fsync(f.fileno())
    while f.write(b"n"):
        print("writing", flush=True)
        time.sleep(0.001)' "$1"
    until_ok 20 grep -q writing writer.log
}

keeps_its_object() {
    until_ok 40 count_is blocked 1
    cmp good store/model
    run -1 c sync flush
    has "may be incomplete"
}

writer_fails() {
    grep -q Error writer.log || { crash fuse && false; }
}

daemon_crashes() {
    begin_rewrite wb
    until_ok 20 writer_fails
    keeps_its_object
    echo again >m/model
    saved
    [ "$(cat store/model)" = again ]
}

lose_mount() {
    signal_mount KILL "${started[fuse]}"
    stop fuse KILL
    stop writer KILL
    fusermount3 -uz m
}

@test "in mode fs, each way to close a file brings the store its finished version only" {
    attach_directory --mode fs
    python3 "$BATS_TEST_DIRNAME/closers.py" fs 3>&-
    saved
}

@test "with --rw, each way to close a file brings the store its finished version only, and a writer's close waits for that" {
    attach_directory --rw
    python3 "$BATS_TEST_DIRNAME/closers.py" rw 3>&-
    saved
}

# The calls of numpy.lib.format.open_memmap(path, "w+").
@test "an array that is being filled through a mapping does not replace its object" {
    attach_directory --mode fs
    seq 5000 | tee good m/array >m/other
    saved
    start writer python3 -c 'import mmap, os, time
with open("m/array", "w+b") as f:
    f.write(b"header")
with open("m/array", "r+b") as f:
    f.seek(8 << 20)
    f.write(b"\0")
    f.flush()
    pages = mmap.mmap(f.fileno(), 0)
print("mapped", flush=True)
while not os.path.exists("go"):
    time.sleep(0.05)
pages[-4:] = b"data"
pages.close()'
    until_ok 20 grep -q mapped writer.log
    rm m/other
    until_ok 20 test ! -e store/other
    cmp good store/array
    touch go
    until_ok 20 grep -q data store/array
    cmp m/array store/array
}

# The calls of numpy.memmap(path, mode="w+").
@test "with --rw, an array that is being filled through a mapping does not replace its object, and the last close waits" {
    attach_directory --rw
    echo good >m/array
    python3 -c 'import mmap
def stretched(name):
    f = open(name, "w+b", 0)
    f.seek(1 << 20)
    f.write(b"\0")
    return f
with stretched("m/array") as f:
    pages = mmap.mmap(f.fileno(), 0)
assert open("store/array").read() == "good\n"
stretched("m/zeros").close()
assert len(open("store/zeros").read()) == len(pages)
pages[-4:] = b"data"
pages.close()
assert open("store/array").read().endswith("data")'
}

@test "in mode fs, a crash of the daemon does not replace an object by half a file" {
    attach_directory --mode fs
    daemon_crashes
}

@test "with --rw, a crash of the daemon does not replace an object by half a file" {
    attach_directory --rw
    daemon_crashes
}

@test "a mount that is stopped does not replace an object by half a file" {
    attach_directory --rw
    begin_rewrite wb
    stop fuse
    keeps_its_object
}

@test "a file whose mount has died waits for its next writer" {
    up_with_short_sessions
    attach_directory --mode fs
    begin_rewrite r+b
    lose_mount
    keeps_its_object
    mount_it
    echo mended | dd of=m/model conv=notrunc
    saved
    cmp m/model store/model
}

@test "a file whose mount has died together with the leader waits until the user asks for its upload" {
    up_with_short_sessions
    attach_directory --rw
    begin_rewrite wb
    kill -KILL "$(pid_of master)"
    lose_mount
    cluster_start
    keeps_its_object
    c sync retry --overwrite :/s/model
    saved
    [ "$(head -c 3 store/model)" = nnn ]
}

@test "a file keeps its writer when the master restarts within its term" {
    attach_directory --rw
    echo old >m/model
    start writer python3 -c 'import os, signal
f = open("m/model", "r+b", 0)
f.write(b"new")
os.fsync(f.fileno())
print("written", flush=True)
signal.pause()'
    until_ok 20 grep -q written writer.log
    kill_and_start master
    mv m/model m/renamed
    [ "$(cat store/renamed)" = new ]
}

@test "truncating an empty file costs no upload" {
    attach_directory --rw
    touch -d 2020-01-01 m/lock
    saved
    before=$(count uploaded)
    for _ in {1..20}; do : >m/lock; done
    saved
    count_is uploaded "$before"
    [ "$(date -r m/lock +%Y)" != 2020 ]
}

@test "a flush waits for the files that a mount has not reported yet" {
    attach_directory --mode fs
    daemon=$(serving fuse)
    for try in 1 2 3; do
        mkdir m/$try
        for n in {1..20}; do echo result >"m/$try/$n"; done
        kill -STOP "$daemon"
        (sleep 1 && kill -CONT "$daemon") 3>&- &
        c sync flush :/s
        [ "$(find store/$try -type f | wc -l)" = 20 ]
        wait $!
    done
}
