#!/usr/bin/env bats
# A file changes while it is uploaded: each object is one state of it, and states keep arriving.
# run-bats: 60 s
load ../lib
load ../s3
load ../writeback

attach_slow_store() { # RATE OPTION...
    mkdir store
    c config set "worker.upload_rate=$1"
    c mount "file://$PWD/store" :/s --param part_size=5MiB "${@:2}"
    c mount :/s m
}

states() { # SIZE LETTER...
    for letter in "${@:2}"; do head -c "$1" /dev/zero | tr '\0' "$letter" >"$letter"; done
}

is_uploading() {
    c sync status --files | grep -q running
}

# Runs CHECK on each new object, until so many have come.
objects_arrive() { # COUNT NAME CHECK
    local n
    for ((n = 0; n < $1; n++)); do
        until_ok 60 has_new_object "$2"
        "$3" seen || { echo "wrong bytes in object $n" && false; }
    done
}

has_new_object() {
    [ ! "store/$1" -ef seen ] && ln -f "store/$1" seen
}

is_a_state() {
    cmp -s "$1" x || cmp -s "$1" y || cmp -s "$1" z
}

# The second cp keeps the file open, so that the object stays that of the first.
second_cp_during_upload() {
    cp x m/model 3>&- &
    local first=$!
    until_ok 20 is_uploading
    python3 - <<'END'
import filecmp, os, time
with open("m/model", "wb", 0) as f:
    f.write(open("y", "rb").read(6 << 20))
    until = time.time() + 60
    while not os.path.exists("store/model"):
        assert time.time() < until, "the first state has not arrived"
        time.sleep(0.05)
    assert filecmp.cmp("x", "store/model", False), "wrong bytes"
END
    wait "$first"
    head -c 6M y | cmp - store/model
}

@test "with --rw, a close saves its own state while the next program rewrites the file" {
    up
    attach_slow_store 8MiB --rw
    states 30M x y
    second_cp_during_upload
}

@test "without space for a copy, the next program waits for the upload" {
    capacity=128MiB up
    attach_slow_store 20MiB --rw
    states 90M x y
    second_cp_during_upload
}

# bats test_tags=long
@test "whole versions keep arriving from a loop of cp" {
    up
    attach_slow_store 12MiB --mode fs --param max_dirty_age=3s
    states 16M x y z
    (while [ ! -e stop ]; do for s in x y z; do cp $s m/model || exit; done; done) 3>&- &
    local loop=$!
    objects_arrive 3 model is_a_state
    touch stop
    wait "$loop"
    saved
    cmp z store/model
}

# The writer numbers its passes over the file, so one state has a pass and the one before it.
is_one_moment() {
    python3 - "$1" <<'END'
import sys
b = open(sys.argv[1], "rb").read()
passes = [int.from_bytes(b[at:at + 8], "big") for at in range(0, len(b), 6 << 20)]
assert len(b) == 70 << 20 and passes == sorted(passes, reverse=True) and passes[0] - passes[-1] <= 1, passes
END
}

@test "a file that is overwritten in place all the time keeps arriving, each time as of one moment" {
    up
    attach_slow_store 40MiB --mode fs --param max_dirty_age=1s
    python3 - 3>&- <<'END' &
import itertools, os
fd = os.open("m/db", os.O_RDWR | os.O_CREAT)
os.ftruncate(fd, 70 << 20)
for n in itertools.takewhile(lambda n: not os.path.exists("stop"), itertools.count(1)):
    for at in range(0, 70 << 20, 6 << 20):
        os.pwrite(fd, n.to_bytes(8, "big"), at)
os.close(fd)
END
    local writer=$!
    objects_arrive 3 db is_one_moment
    touch stop
    wait "$writer"
    saved
    cmp m/db store/db
}
