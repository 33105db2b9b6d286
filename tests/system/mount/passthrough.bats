#!/usr/bin/env bats
# Files that the kernel reads from the worker's disk by itself.
# run-bats: 14 s
load ../lib
load ../own-cluster
load ../restart
load ../tiers

bucket() {
    needs_root "backing files"
    [ -e "$CLUSTER/curvine.yaml" ] || up
    mkdir "$CLUSTER/bucket"
    head -c 5000001 /dev/urandom >"$CLUSTER/bucket/large"
    head -c 500000 /dev/urandom >"$CLUSTER/bucket/small"
    c mount "file://$CLUSTER/bucket" :/b
    host a -s fuse.passthrough=true
    grep -q 'requests up to.* passthrough' a.log || skip "this kernel has no passthrough"
}

# Can it be read while the daemon is stopped?
reads_while_stopped() { # FILE
    timeout 20 python3 - "$CLUSTER/a/$1" "$(serving a)" 3>&- <<'PY'
import os, signal, sys, threading
fd, daemon = os.open(sys.argv[1], os.O_RDONLY), int(sys.argv[2])
os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
reader = threading.Thread(target=os.pread, args=[fd, 4096, 0])
os.kill(daemon, signal.SIGSTOP)
while open(f"/proc/{daemon}/stat").read().split(") ")[1][0] != "T":
    pass
reader.start()
reader.join(0.5)
waits = reader.is_alive()
os.kill(daemon, signal.SIGCONT)
sys.exit(waits)
PY
}

@test "only what is read-only, large and wholly cached is passed through" {
    bucket
    run c why :/b/large
    has "not all of it is cached"
    run ! reads_while_stopped b/large
    cmp "$CLUSTER/a/b/large" "$CLUSTER/bucket/large"
    until_ok 10 reads_while_stopped b/large
    run c why :/b/large
    has "possible"
    cmp "$CLUSTER/a/b/large" "$CLUSTER/bucket/large"
    dd if="$CLUSTER/a/b/large" iflag=direct bs=99999 status=none | cmp - "$CLUSTER/bucket/large"
    run ! dd if=/dev/zero of="$CLUSTER/a/b/large" count=1 conv=notrunc
    cmp "$CLUSTER/a/b/small" "$CLUSTER/bucket/small"
    run ! reads_while_stopped b/small
    cp "$CLUSTER/bucket/large" "$CLUSTER/a/written"
    cmp "$CLUSTER/a/written" "$CLUSTER/bucket/large"
    run ! reads_while_stopped written
}

@test "a file that is passed through outlives the daemon, and its mapping the eviction" {
    bucket
    cmp "$CLUSTER/a/b/large" "$CLUSTER/bucket/large"
    until_ok 10 reads_while_stopped b/large
    exec 7<"$CLUSTER/a/b/large"
    restart a 7<&-
    reads_while_stopped b/large
    crash a
    reads_while_stopped b/large
    cmp - "$CLUSTER/bucket/large" <&7
    exec 7<&-
    timeout 30 python3 - "$CLUSTER" 3>&- <<'PY'
import ctypes, mmap, os, subprocess, sys
cluster, libc = sys.argv[1], ctypes.CDLL(None)
content = open(f"{cluster}/bucket/large", "rb").read()
fd = os.open(f"{cluster}/a/b/large", os.O_RDONLY)
libc.mmap.restype = ctypes.c_void_p
at = libc.mmap(None, ctypes.c_size_t(len(content)), mmap.PROT_READ, mmap.MAP_SHARED, fd, ctypes.c_long(0))
os.close(fd)
subprocess.check_call(["cv", "mount", "restart", f"{cluster}/a"])  # the next daemon gives back all files
subprocess.check_call(["cmp", f"{cluster}/a/b/small", f"{cluster}/bucket/small"])
subprocess.check_call(["cv", "--dir", cluster, "free", ":/b/large"])
assert ctypes.string_at(at, len(content)) == content
PY
    cmp "$CLUSTER/a/b/large" "$CLUSTER/bucket/large"
}

# bats test_tags=long
@test "a file that was passed through moves to another tier and expires once it is closed" {
    tiers_up
    bucket
    cmp "$CLUSTER/a/b/large" "$CLUSTER/bucket/large"
    until_ok 10 reads_while_stopped b/large
    restart a # gives back all files
    cmp "$CLUSTER/a/b/small" "$CLUSTER/bucket/small"
    until_ok 20 eval 'c load --tier HDD :/b/large && lies_in :/b/large HDD'
    until_ok 10 reads_while_stopped b/large
    cmp "$CLUSTER/a/b/large" "$CLUSTER/bucket/large"
    restart a
    cmp "$CLUSTER/a/b/small" "$CLUSTER/bucket/small"
    c mount update :/b --ttl 1s
    until_ok 30 eval '[ "$(c fs du --cached :/b/large --json | jq ".[0].cached")" = 0 ]'
}
