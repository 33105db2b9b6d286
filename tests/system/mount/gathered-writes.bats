#!/usr/bin/env bats
# A mount gathers writes at the end of a file's data, and the worker keeps small files in bundles.
# run-bats: 30 s
load ../lib
load ../own-cluster

# The first write tells a mount that the worker has room.
hosts_up() { # [OPTION of host a...]
    up --capacity 1GiB
    host a "$@"
    host b
    A=$CLUSTER/a B=$CLUSTER/b
    head -c 20000 /dev/urandom >small
    cp small "$A/first"
}

freeze() { frozen=$1 && kill -STOP "$frozen"; }
in_folder() { find "$CLUSTER/worker/$1" -type f | wc -l; }
bundles_are_empty() { [ "$(du -sk "$CLUSTER/worker/bundles" | cut -f1)" -lt 100 ]; }

# Write small to FILE, say so, and close it when there is a file "go". It stops PID right after the write. SIZE is set first.
writer() { # FILE [PID]
    exec python3 -c '
import os, signal, sys, time
f = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
if "SIZE" in os.environ:
    os.ftruncate(f, int(os.environ["SIZE"]))
os.write(f, open("small", "rb").read())
for pid in sys.argv[2:]:
    os.kill(int(pid), signal.SIGSTOP)
print("written", flush=True)
while not os.path.exists("go"):
    time.sleep(0.01)
os.close(f)
print("closed", flush=True)' "$@"
}

@test "small files share a bundle, survive a killed worker, can be changed, and release their space" {
    mkdir tree
    for n in {1..40}; do head -c $((4000 + n * 3000)) /dev/urandom >"tree/$n"; done
    chmod 4555 tree/40
    touch -d 2001-01-01 tree/*
    tar cf tree.tar tree
    hosts_up
    tar xpf tree.tar -C "$A"
    [ "$(in_folder bundles)" = 1 ]
    [ "$(in_folder files)" -lt 20 ] # those that a busy machine has held up for a tick
    kill -9 "$(pid_of worker)"
    until_ok 20 eval '[ -z "$(pid_of worker)" ]'
    up
    tar df tree.tar -C "$B"
    for top in . "$A"; do
        cat small >>"$top/tree/1"
        cp small "$top/tree/2"
        truncate -s 6000 "$top/tree/3"
        dd if=small of="$top/tree/30" bs=100 seek=7 count=1 conv=notrunc
    done
    diff -r tree "$B/tree"
    dd if="$A/tree/39" iflag=direct bs=4096 | cmp - tree/39
    c fsck
    rm -rf "$A/tree"
    until_ok 30 bundles_are_empty
}

dirty_over() { [ "$(worker_metric curvine_worker_dirty_bytes)" -gt "$1" ]; }

# Fill most of a cache with a bucket's file. When the worker has counted what it holds, write small files.
fill_cache() { # load|pin
    up --capacity 256MiB
    mkdir bucket
    head -c 20000 /dev/urandom >small
    yes | head -c 200M >bucket/large
    c mount "file://$PWD/bucket" :/bucket
    c "$1" :/bucket/large
    [ "$(worker_metric curvine_worker_fill_failures_total)" = 0 ] # its fetches have waited for each other
    c fs put - :/counted <small
    until_ok 20 dirty_over 0
    host a
    for n in {1..20}; do cp small "$CLUSTER/a/$n"; done
}

@test "a cache that is full of clean data still gathers small files into a bundle" {
    fill_cache load
    [ "$(in_folder bundles)" = 1 ]
}

@test "a cache that is full of pinned data gathers no small files into a bundle" {
    fill_cache pin
    [ "$(in_folder bundles)" = 0 ]
}

@test "a write needs no worker, and close does" {
    hosts_up
    touch go
    freeze "$(pid_of worker)"
    start writer writer "$A/f"
    until_ok 10 grep -q written writer.log
    [ "$(stat -c %s "$A/f" "$B/f" | xargs)" = "20000 0" ]
    run ! grep closed writer.log
    kill -CONT "$frozen"
    until_ok 20 grep -q closed writer.log
    cmp small "$B/f"
}

@test "without gather_writes each write goes to the worker" {
    hosts_up --set fuse.gather_writes=false
    cp small "$A/f"
    [ "$(in_folder files)" = 2 ]
}

@test "a host that slept with gathered writes does not overwrite what another wrote meanwhile" {
    hosts_up
    frozen=$(daemon_of "${started[a]}")
    start writer writer "$A/f" "$frozen"
    until_ok 10 grep -q written writer.log
    seq 3000 >>"$B/f"
    kill -CONT "$frozen"
    touch go
    until_ok 20 grep -q 'closed\|Error' writer.log
    seq 3000 | cmp - "$B/f"
    grep 'Stale file handle' writer.log
}

@test "nor does it overwrite what another wrote into a file whose size was set first" {
    hosts_up
    frozen=$(daemon_of "${started[a]}")
    SIZE=8000000 start writer writer "$A/f" "$frozen"
    until_ok 10 grep -q written writer.log
    seq 3000 | tee theirs | dd of="$B/f" conv=notrunc status=none
    kill -CONT "$frozen"
    touch go
    until_ok 20 grep -q 'closed\|Error' writer.log
    truncate -s 8000000 theirs
    cmp theirs "$B/f"
    grep 'Stale file handle' writer.log
}

@test "both ways of safetensors' save_file leave the right bytes, and a temporary file can be read and mapped" {
    hosts_up
    head -c 40000123 /dev/urandom >weights
    python3 - "$A" <<'END'
import mmap, os, sys
from concurrent.futures import ThreadPoolExecutor
data, top, chunk = open("weights", "rb").read(), sys.argv[1], 2 << 20
fd = os.open(f"{top}/.tmp1", os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
os.ftruncate(fd, len(data))
with mmap.mmap(fd, 0) as mapped:
    for at in range(0, len(data), 3000001):
        assert mapped[at] == 0
        os.write(fd, data[at:at + 3000001])
        assert os.pread(fd, 100, at) == mapped[at:at + 100] == data[at:at + 100]
os.rename(f"{top}/.tmp1", f"{top}/in-order")
os.close(fd)

padded = mmap.mmap(-1, -(-len(data) // chunk) * chunk)
padded.write(data)
fd = os.open(f"{top}/.tmp2", os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_DIRECT, 0o600)
os.posix_fallocate(fd, 0, len(padded))
os.pwrite(fd, memoryview(padded)[-chunk:], len(padded) - chunk)
with ThreadPoolExecutor(16) as pool:
    assert set(pool.map(lambda at: os.pwrite(fd, memoryview(padded)[at:at + chunk], at), range(0, len(padded) - chunk, chunk))) == {chunk}
os.ftruncate(fd, len(data))
os.rename(f"{top}/.tmp2", f"{top}/any-order")
os.close(fd)
END
    for file in {"$A","$B"}/{in,any}-order; do cmp weights "$file"; done
}
