#!/usr/bin/env bats
# Files that the kernel reads from the worker's pages by itself, while cv-mlock keeps those in memory.
# run-bats: 60 s, disk
load ../lib
load ../own-cluster
load ../restart
load ../tiers

LARGE=20000001
TOOLS=$CV_ROOT/tests/support/tools

eval "cluster_$(declare -f teardown)"
teardown() {
    [ -z "${started[mapper]:-}" ] || end_process "${started[mapper]}"
    [ -z "${started[loader]:-}" ] || end_process "${started[loader]}"
    ! mountpoint -q over || umount -l over
    ! mountpoint -q /proc/meminfo || umount /proc/meminfo
    [ -z "${LOOP:-}" ] || umount -l "$CLUSTER/worker/files"
    cluster_teardown
    [ -z "${LOOP:-}" ] || losetup -d "$LOOP"
    [ ! -e wrong ] # `passes` is also called where it may fail
}

bucket() {
    needs_root "backing files"
    [ -e "$CLUSTER/curvine.yaml" ] || up
    mkdir bucket
    { head -c 10M /dev/urandom && printf 'the middle of the file' && head -c $LARGE /dev/urandom; } >bucket/large
    truncate -s $LARGE bucket/large
    head -c 5000000 /dev/urandom >bucket/small
    c mount "file://$PWD/bucket" :/b
    port=$(free_port)
    host a -s fuse.http_port="$port"
    grep -q 'requests up to.* passthrough' a.log || skip "this kernel has no passthrough"
    large=$CLUSTER/a/b/large
}

# The worker's files lie on a device whose bytes `damage` changes below the page cache.
bucket_on_own_disk() {
    needs_root "loop devices"
    up
    cv local down --dir "$CLUSTER" 3>&-
    truncate -s 200M image
    mkfs.ext4 -q -b 4096 -O ^has_journal -d "$CLUSTER/worker/files" image
    LOOP=$(losetup -f --show image 2>/dev/null) || skip "needs loop devices"
    mount "$LOOP" "$CLUSTER/worker/files"
    up
    bucket
}

damage() {
    sync -f "$CLUSTER/worker/files"
    python3 - <<'PY'
import mmap
with open("image", "r+b") as file, mmap.mmap(file.fileno(), 0) as disk:
    at = disk.find(b"the middle of the file")
    assert at > 0
    disk[at:at + 3] = b"BAD"
PY
}

# As memory pressure does, it takes all pages of the worker's files that are not locked.
press() {
    [ -z "${started[mapper]:-}" ] || release_mapping
    sync -f "$CLUSTER/worker/files"
    find "$CLUSTER/worker/files" -type f -exec dd if={} iflag=nocache count=0 status=none \;
}

press_middle() {
    sync -f "$CLUSTER/worker/files"
    find "$CLUSTER/worker/files" -type f -size +16M -exec dd if={} iflag=nocache bs=2M skip=5 count=1 of=/dev/null status=none \;
    find "$CLUSTER/worker/files" -type f -size +16M -exec fincore -nb -o RES,SIZE {} + | awk '{ exit !($1 < $2 && $1 > $2 / 2) }'
}

map() {
    start mapper "$TOOLS/hold-mapping" "$1" bucket/large
    until_ok 20 grep -q mapped mapper.log
}

release_mapping() {
    local before
    before=$(count_lines released mapper.log)
    kill -USR1 "${started[mapper]}"
    until_ok 20 eval '(($(count_lines released mapper.log) > before))'
}

mapping_is_good() {
    stop mapper
    grep -x equal mapper.log
}

counter() { metric_at "$port" "curvine_fuse_$1"; }

# Is the file read right, and without the daemon?
passes() { # NAME
    local passed read
    until_ok 10 eval '[ "$(counter handles)" = 0 ]' || return 1
    passed=$(counter opens_passed_total)
    read=$(counter read_bytes_total)
    cmp "$CLUSTER/a/b/$1" "bucket/$1" || echo WRONG >>wrong
    [ "$(counter opens_passed_total) $(counter read_bytes_total)" = "$((passed + 1)) $read" ]
}

# The processes cv-mlock that have a file of this cluster locked.
lockers() {
    local pid
    for pid in $(pgrep -x cv-mlock); do
        ! grep -qs "$CLUSTER" "/proc/$pid/maps" || ! grep -q '^VmLck:\s*[1-9]' "/proc/$pid/status" || echo "$pid"
    done
}
is_locked() { [ -n "$(lockers)" ]; }
is_unlocked() { ! is_locked; }

# Waits until the locks of unused files have ended, by locking another file and waiting for that lock's end.
outlast_unused_locks() {
    head -c 17M /dev/urandom >bucket/other
    c load :/b/other
    until_ok 10 eval 'cmp "$CLUSTER/a/b/other" bucket/other && (($(locked_files) > 1))'
    until_ok 30 eval '(($(locked_files) < 2))'
}
locked_files() { for pid in $(lockers); do grep "$CLUSTER" "/proc/$pid/maps"; done | wc -l; }

@test "by default, what is read-only, large and wholly in memory is passed through" {
    bucket
    run c why :/b/large
    has "not all of it is cached"
    run ! passes large
    passes large
    run c why :/b/large
    has "possible"
    dd if="$large" iflag=direct bs=99999 status=none | cmp - bucket/large
    exec 7<"$large"
    dd if="$large" iflag=direct bs=99999 status=none | cmp - bucket/large
    run ! dd if=/dev/zero of="$large" count=1
    has "Read-only file system"
    exec 7<&-
    cmp "$CLUSTER/a/b/small" bucket/small
    run ! passes small
    cp bucket/large "$CLUSTER/a/written"
    before=$(counter opens_passed_total)
    for _ in 1 2; do cmp "$CLUSTER/a/written" bucket/large; done
    [ "$(counter opens_passed_total)" = "$before" ]
    until_ok 30 is_unlocked
}

@test "reading a header fetches only the header, and a passed file counts as read from the cache" {
    bucket
    c load :/b/large
    passes large
    until_ok 20 eval 'c top --json | jq -ne "[inputs.mounts[] | .read_bytes_per_s > 0 and .fetch_bytes_per_s == 0] | any"'
    cp bucket/large bucket/cold
    c refresh :/b
    head -c 100 "$CLUSTER/a/b/cold" | cmp -n 100 - bucket/cold
    (($(worker_metric curvine_worker_fill_bytes_total) <= LARGE + (4 << 20)))
}

@test "damage on the disk reaches no reader under memory pressure, also after a killed worker and a restarted mount" {
    bucket_on_own_disk
    c load :/b/large
    passes large
    exec 7<"$large"
    damage
    outlast_unused_locks
    press
    cmp /dev/fd/7 bucket/large
    map "$large" 7<&-
    exec 7<&-
    outlast_unused_locks
    kill_daemon worker
    restart a
    crash a
    press
    cluster_start
    mapping_is_good
    until_ok 30 is_unlocked
    press
    run ! passes large
    grep damaged "$CLUSTER"/log/*worker*
    c load :/b/large
    passes large
}

@test "a file of which a few pages have left memory is passed through at once, unless they are damaged on the disk" {
    bucket_on_own_disk
    c load :/b/large
    press_middle
    passes large
    until_ok 30 is_unlocked
    damage
    press_middle
    run ! passes large
    grep damaged "$CLUSTER"/log/*worker*
}

@test "damage on the disk is found while a model is gathered, before its file is passed through" {
    LARGE=$((48 << 20))
    bucket_on_own_disk
    c load :/b/large
    damage
    press
    start loader "$TOOLS/load-in-jumps" "$large" bucket/large 12 # it reads nothing near the damage
    until_ok 20 grep -qx read loader.log
    until_ok 20 eval 'grep damaged "$CLUSTER"/log/*worker*'
    stop loader || true
    until_ok 20 passes large
}

@test "after the load of a model, only the worker's file stays in the page cache" {
    LARGE=$((48 << 20))
    bucket_on_own_disk
    c load :/b/large
    press
    start loader "$TOOLS/load-in-jumps" "$large" bucket/large all
    until_ok 20 grep -qx read loader.log
    stop loader || true
    until_ok 10 eval '[ "$(counter handles)" = 0 ]'
    press # or the next open would pass the file through, and drop the mount's pages itself
    (($(fincore -bno RES "$large") < 4 << 20))
    cmp "$large" bucket/large
}

@test "a file stays locked while it is mapped through an overlay" {
    bucket
    c load :/b/large
    mkdir over upper work
    mount -t overlay -o "lowerdir=$CLUSTER/a/b,upperdir=upper,workdir=work" overlay over
    map over/large
    [ "$(counter opens_passed_total)" = 1 ]
    outlast_unused_locks
    is_locked
    printf x | dd of=over/large conv=notrunc status=none
    cmp -i 1 over/large bucket/large
    mapping_is_good
    until_ok 30 is_unlocked
    cmp "$large" bucket/large
}

@test "without memory to lock, or with a process for that which is stopped or killed, a file is still read" {
    bucket
    c load :/b/large
    sed 's/^MemAvailable:.*/MemAvailable: 30000 kB/' /proc/meminfo >meminfo
    mount --bind meminfo /proc/meminfo
    run ! passes large
    [ "$(counter opens_unlocked_total)" = 1 ]
    umount /proc/meminfo
    passes large
    kill -9 "$(lockers)"
    passes large
    frozen=$(lockers)
    kill -STOP "$frozen"
    run ! passes large
    passes large
}

@test "a passed file outlives the daemon, and its mapping the eviction and the object" {
    bucket
    c load :/b/large
    exec 7<"$large"
    restart a 7<&-
    crash a
    cmp - bucket/large <&7
    [ "$(counter read_bytes_total)" = 0 ]
    map "$large" 7<&-
    exec 7<&-
    restart a # the next daemon gives back all files
    cmp "$CLUSTER/a/b/small" bucket/small
    c free :/b/large
    head -c $LARGE /dev/urandom >new
    mv new bucket/large
    c refresh :/b
    until_ok 10 cmp "$large" bucket/large
    mapping_is_good
}

@test "when an attachment becomes writable, a new reader of a passed file gets what others write" {
    bucket
    c load :/b/large
    exec 7<"$large"
    [ "$(counter opens_passed_total)" = 1 ]
    c mount update :/b --rw 7<&-
    host other 7<&-
    cp bucket/large good
    for file in good "$CLUSTER/other/b/large"; do until_ok 10 eval 'echo new | dd of="$file" conv=notrunc status=none'; done
    cmp "$large" good
    exec 7<&-
    until_ok 10 dd if=good of="$large" count=1 conv=notrunc
}

# bats test_tags=long
@test "a file that was passed through moves to another tier and expires once it is closed" {
    tiers_up
    bucket
    until_ok 10 passes large
    restart a # gives back all files
    cmp "$CLUSTER/a/b/small" bucket/small
    until_ok 20 eval 'c load --tier HDD :/b/large && lies_in :/b/large HDD'
    until_ok 10 passes large
    restart a
    cmp "$CLUSTER/a/b/small" bucket/small
    c mount update :/b --ttl 1s
    until_ok 30 eval '[ "$(c fs du --cached :/b/large --json | jq ".[0].cached")" = 0 ]'
}

@test "without passthrough, the daemon does not copy reads of 1 MiB through its memory" {
    bucket
    c load :/b/large
    host plain -s fuse.passthrough=false
    written() { awk '$1 == "wchar:" { print $2 }' "/proc/$(serving plain)/io"; }
    before=$(written)
    for how in iflag=fullblock iflag=direct "iflag=direct,skip_bytes skip=1000"; do
        # shellcheck disable=SC2086
        dd if="$CLUSTER/plain/b/large" bs=1M $how status=none >got
        tail -c "$(stat -c %s got)" bucket/large | cmp - got
        (($(stat -c %s got) >= LARGE - 1000))
    done
    echo "copied: $(($(written) - before))"
    (($(written) - before < LARGE / 2))
}
