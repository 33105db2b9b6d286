#!/usr/bin/env bats
# cv-fuse: what is cached becomes unreadable under the mount. While a good copy exists, nobody sees an error or a wrong byte.
# run-bats: 40 s, disk
load ../lib
load ../mounted

teardown() {
    cd /
    [ -n "${DISK:-}" ] || return 0
    umount "$DISK/mnt" 2>/dev/null || true
    cv local down --dir "$DISK" 3>&- || true
    umount "$DISK/worker/files" 2>/dev/null || true
    [ -z "${LOOP:-}" ] || losetup -d "$LOOP"
}

# A bucket with two files, attached at /bucket; the worker packs the small one with others.
attach_bucket() { # DIR of the cluster
    BUCKET=$BATS_TEST_TMPDIR/bucket
    mkdir "$BUCKET"
    random_file "$BUCKET/large" 20000000
    random_file "$BUCKET/small" 100000
    cv --dir "$1" mount "file://$BUCKET" ":/bucket-$BATS_TEST_NUMBER"
}

# Through the page cache and around it.
read_equal() { # DIR
    local f
    for f in large small; do
        dd if="$1/$f" iflag=nocache count=0 status=none
        dd if="$1/$f" bs=256k iflag=direct status=none | cmp - "$BUCKET/$f"
        cmp "$1/$f" "$BUCKET/$f"
    done
}

@test "a cached file that is truncated is read from the bucket" {
    local length file
    attach_bucket "$CLUSTER"
    read_equal "$MNT/bucket-$BATS_TEST_NUMBER"
    for length in 0 10000000 4100100; do # nothing is left; to a page's end; within one
        while read -r file; do
            truncate -s $((length < $(stat -c %s "$file") ? length : 5000)) "$file"
        done < <(find "$CLUSTER/worker/files" "$CLUSTER/worker/segments" -type f -size +0)
        [ $length = 0 ] || cv --dir "$CLUSTER" fs cat ":/bucket-$BATS_TEST_NUMBER/large" | cmp - "$BUCKET/large"
        read_equal "$MNT/bucket-$BATS_TEST_NUMBER"
    done
}

@test "a cached file that has lost a range in its middle gives no zeros" {
    local file size
    attach_bucket "$CLUSTER"
    read_equal "$MNT/bucket-$BATS_TEST_NUMBER"
    while read -r file; do
        size=$(stat -c %s "$file")
        fallocate --punch-hole --offset 3000005 --length $((size / 2)) "$file"
    done < <(find "$CLUSTER/worker/files" -type f -size +10M)
    [ -n "$size" ]
    read_equal "$MNT/bucket-$BATS_TEST_NUMBER"
}

# Each truncation gets a new object, because the mount keeps a damaged one in its memory and no longer reads the worker's file.
# It hits only a complete file: docs/internals/fault-model.md excludes a truncation while the worker writes.
@test "a cached file that is truncated while it is read is read from the bucket" {
    local i
    attach_bucket "$CLUSTER"
    for i in {0..9}; do ln "$BUCKET/large" "$BUCKET/$i"; done
    python3 - "$MNT/bucket-$BATS_TEST_NUMBER" "$BUCKET/large" "$CLUSTER/worker/files" <<'PY'
import concurrent.futures, contextlib, glob, mmap, os, sys, threading
cached, good, store = sys.argv[1], open(sys.argv[2], "rb").read(), sys.argv[3]
def read_until(over, name, reads):
    n = 256 << 10
    buffer = mmap.mmap(-1, n)
    fd = os.open(f"{cached}/{name}", os.O_RDONLY | os.O_DIRECT)
    while not over.is_set():
        for at in range(0, len(good), n):
            got = os.preadv(fd, [buffer], at)
            if buffer[:got] != good[at:at + n]:
                raise AssertionError(f"WRONG: object {name} at {at}: {got} bytes, {buffer[:got].count(0)} of them zeros")
            reads.append(at)
    os.close(fd)
def await_reads(reader, reads): # more than one pass. The mount's deadline ends a read that hangs
    enough = len(reads) + 100
    while len(reads) < enough:
        with contextlib.suppress(concurrent.futures.TimeoutError):
            reader.result(0.01)
def complete_files():
    paths = set()
    for path in glob.glob(f"{store}/*/*"):
        with contextlib.suppress(FileNotFoundError): # the worker deletes damaged files
            if os.path.getsize(path) == len(good):
                paths.add(path)
    return paths
pool = concurrent.futures.ThreadPoolExecutor(1)
for i in range(10):
    older, over, reads = complete_files(), threading.Event(), []
    reader = pool.submit(read_until, over, i, reads)
    try:
        await_reads(reader, reads)
        os.truncate(max(complete_files() - older, key=os.path.basename), 1000000 * i + 5) # the newest
        await_reads(reader, reads)
    finally:
        over.set()
    reader.result()
PY
}

@test "a written file that is truncated gives an error, and no zeros" {
    local fd file
    cd "$BATS_TEST_TMPDIR"
    random_file good 8400000
    cv --dir "$CLUSTER" fs put good :/cut
    exec {fd}<"$MNT/cut"
    dd if="$MNT/cut" bs=256k iflag=direct status=none | cmp - good
    file=$(find "$CLUSTER/worker/written" -type f -newer good)
    truncate -s 4100100 "$file"
    run -1 bash -c 'cv --dir "$0" fs cat :/cut >got' "$CLUSTER"
    has damaged
    cmp -n "$(stat -c %s got)" got good
    run -1 dd if="$MNT/cut" of=got bs=4k skip=1001 count=1 iflag=direct
    run -1 cp --sparse=always "$MNT/cut" got
    exec {fd}<&-
    cp good "$MNT/cut"
    cv --dir "$CLUSTER" fs cat :/cut | cmp - good
    rm "$MNT/cut"
}

@test "bad sectors under a cached file: it is read from the bucket" {
    needs_root "loop devices"
    needs mkfs.ext4
    local file end
    DISK=$BATS_TEST_TMPDIR/c
    CLUSTER=$DISK cluster_start
    cv local down --dir "$DISK" 3>&-
    mkdir "$DISK/mnt"
    truncate -s 300M "$DISK/image"
    mkfs.ext4 -q -b 4096 -O ^has_journal -E lazy_itable_init=0 -d "$DISK/worker/files" "$DISK/image"
    LOOP=$(losetup --direct-io=on -f --show "$DISK/image" 2>/dev/null) || skip "needs loop devices with direct I/O"
    mount "$LOOP" "$DISK/worker/files" # the worker's index stays on a good disk
    CLUSTER=$DISK cluster_start
    start fuse cv-fuse -c "$DISK/curvine.yaml" :/ "$DISK/mnt"
    until_ok 20 grep -q ': ready$' fuse.log
    attach_bucket "$DISK"
    read_equal "$DISK/mnt/bucket-$BATS_TEST_NUMBER"
    sync -f "$DISK/worker/files"
    # The device has no sectors from the middle of the file on: reading them is an I/O error.
    file=$(find "$DISK/worker/files" -type f -size +10M)
    end=$(filefrag -v "$file" | awk '$1 == "0:" { print $4 + 2000 }')
    truncate -s $((end * 4096)) "$DISK/image"
    echo 3 >/proc/sys/vm/drop_caches
    until_ok 30 eval 'dd if="$file" iflag=nocache count=0 && ! cat "$file" >/dev/null' # once passthrough has unlocked it
    read_equal "$DISK/mnt/bucket-$BATS_TEST_NUMBER"
    grep -q "damaged" "$DISK"/log/*worker*
}

# The new worker has the address of the old one and numbers its files from 1, too: what is open here has the numbers of other files there.
@test "the directory of a worker is lost and formatted anew while files are open" {
    local i fd pid bucket=$BATS_TEST_TMPDIR/bucket here=$MNT/bucket-$BATS_TEST_NUMBER
    mkdir "$bucket"
    for i in {01..30}; do random_file "$bucket/$i" 200000; done
    cv --dir "$CLUSTER" mount "file://$bucket" ":/bucket-$BATS_TEST_NUMBER"
    for i in {01..15}; do
        exec {fd}<"$here/$i"
        cmp "/dev/fd/$fd" "$bucket/$i"
    done
    pid=$(pgrep -f "cv-worker .*$CLUSTER/")
    kill -9 "$pid"
    until_ok 10 gone "$pid"
    rm -r "$CLUSTER"/worker/*
    cv-worker --config "$CLUSTER/curvine.yaml" format --cluster "$(cat "$CLUSTER/cluster-id")"
    cluster_start
    for i in {30..16} {01..15}; do cmp "$here/$i" "$bucket/$i"; done
}
