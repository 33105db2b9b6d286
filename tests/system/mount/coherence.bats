#!/usr/bin/env bats
# Two mounts show one file system: leases, notices, and turns of writers. The second one keeps what it may, like the first.
# run-bats: 70 s
load ../lib
load ../mounted

# The test's directory through a second mount: $B. Its cv-fuse: $other.
second_up() {
    other_up -s fuse.attr_timeout_ms=60s -s fuse.entry_timeout_ms=60s -s fuse.negative_timeout_ms=60s
    B=$OTHER/${W##*/} other=$(cat "$BATS_TEST_TMPDIR/other.pid")
}

teardown() {
    [ -n "${other:-}" ] || return 0
    signal_mount CONT "$other" 2>/dev/null || true
    umount -l "$OTHER"
    kill "$other" 2>/dev/null || true
    until_ok 20 gone "$other"
    rmdir "$OTHER"
}

hosts() {
    "$CV_ROOT/tests/support/tools/many-hosts" "$@" "$W" "$B" 2>"$BATS_TEST_TMPDIR/hosts.log" ||
        ! tail -n 20 "$BATS_TEST_TMPDIR/hosts.log" "$BATS_TEST_TMPDIR/other.log" "$CLUSTER/fuse.log"
}

steps() { # SEED COUNT
    "$CV_ROOT/tests/support/tools/model-twin" change "$(mktemp -dp "$BATS_TEST_TMPDIR")" "$W,$B" "$@" --mix caches
}

asked() { requests_of master "$1"; }

@test "a change shows on the other mount as soon as its call has returned" {
    echo "SEED=${SEED:=1}"
    second_up
    steps "$SEED" 300
}

@test "a change shows at once on a second mount that has the least bounds" {
    CV_TEST_BOUNDS=client_view_inodes=3,client_view_names=4 second_up
    steps 2 150
}

@test "a file that is opened again and again costs few requests, and each open finds the true content" {
    CV_TEST_BOUNDS=client_cached_opens=2 second_up
    echo 0 | tee "$W"/{f,g,h}
    before=$(asked open) began=$SECONDS
    python3 -c 'import sys; [open(sys.argv[1]).close() for _ in range(1000)]' "$B/f"
    [ $(($(asked open) - before)) -lt $((500 + 50 * (SECONDS - began))) ]
    for n in 1 2 3 4 5; do
        echo $n | tee "$W"/{f,g} "$B/h"
        [ "$(cat "$B"/{h,h,h,f,f,f,g,g,g} | uniq)" = $n ]
    done
    exec 7<"$B/f"
    rm "$W/f"
    [ "$(cat <&7)" = 5 ]
    exec 7<&-
}

@test "readers get no zeros while a file is emptied and filled again and again" {
    second_up
    hosts rewrite "${ROUNDS:-40}"
}

@test "a read never ends before what another host has synced" {
    second_up
    hosts grow "${ROUNDS:-400}"
}

@test "two mounts that keep one file open append to it" {
    second_up
    exec 7>>"$W/l" 8>>"$B/l"
    echo one >&7
    echo two >&8
    echo three >&7
    exec 7>&- 8>&-
    [ "$(cat "$W/l" "$B/l" | xargs)" = "one two three one two three" ]
}

@test "an append goes to the new end after another host has truncated the file" {
    second_up
    for size in 100 6000 140000; do
        for left in 0 50; do
            python3 -c 'import os, sys
here, there, size, left = *sys.argv[1:3], *map(int, sys.argv[3:])
f = os.open(here, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.write(f, b"a" * size)
os.fsync(f)
os.truncate(there, left)
os.write(f, b"b")
os.close(f)
found = open(there, "rb").read()
assert found == b"a" * left + b"b", (size, left, len(found))' {"$W","$B"}/"log-$size-$left" "$size" "$left"
        done
    done
}

@test "an open file can be opened and mapped again after another host has shortened it" {
    second_up
    python3 -c 'import mmap, os, sys
for n in range(300):
    here, there = (f"{top}/{n}" for top in sys.argv[1:])
    with open(here, "a+b", 0) as held:
        held.write(b"a" * 10000)
        os.fsync(held)
        os.truncate(there, 6003)
        with open(here, "r+b", 0) as f, mmap.mmap(f.fileno(), 0) as m:
            assert m[6000:] == b"aaa"' "$W" "$B"
}

@test "records that two mounts append at once stay whole and in order, also for readers" {
    second_up
    hosts append 150
}

@test "two mounts write different bytes of the same pages" {
    second_up
    hosts stripes 60
}

# The second one's entries last as long as its lease. stale-names.bats has the default timeouts, with which no lease runs out.
@test "two mounts that change the same names wait for each other only at first" {
    second_up
    local before=$(master_metric curvine_master_leases_run_out_total)
    hosts churn 200
    [ "$(master_metric curvine_master_leases_run_out_total)" -le $((before + 4)) ]
}

@test "a suspended mount holds others up once, loses its write lease, and shows the truth when it wakes" {
    second_up
    exec 8>>"$B/l"
    echo one >&8
    sync "$B/l"
    [ ! -e "$B/new" ]
    local before=$(master_metric curvine_master_leases_run_out_total)
    local daemon=$(daemon_of "$other")
    # Builtins only: a child that closes descriptor 8 would wait for the suspended mount.
    kill -STOP "$other" "$daemon"
    : >new
    echo two >>l
    : >newer
    kill -CONT "$daemon" "$other"
    [ -e "$B/new" ]
    echo three >&8
    exec 8>&-
    [ "$(xargs <l)" = "one two three" ]
    [ "$(master_metric curvine_master_leases_run_out_total)" -le $((before + 1)) ]
}

@test "programs do not hang if both are killed while the supervisor waits for a page" {
    head -c 8M /dev/urandom >f
    second_up
    python3 - "$B/f" "$(daemon_of "$other")" 2>"$BATS_TEST_TMPDIR/error" 3>&- <<'EOF' &
import os, pathlib, signal, sys, time
f, daemon = os.open(sys.argv[1], os.O_RDONLY), int(sys.argv[2])
os.kill(daemon, signal.SIGSTOP)
while any(") T " not in stat.read_text() for stat in pathlib.Path(f"/proc/{daemon}/task").glob("*/stat")):
    time.sleep(0.01)
os.posix_fadvise(f, 6 << 20, 4096, os.POSIX_FADV_WILLNEED)  # locks the page, and asks for no attributes first
os.pread(f, 1, 6 << 20)
EOF
    local reader=$!
    until_ok 25 eval 'grep -E "(folio|page)_" /proc/"$other"/task/*/wchan'
    signal_mount KILL "$other"
    until_ok 10 gone "$reader" || { umount -f "$OTHER"; false; }
    grep -E 'not connected|connection abort' "$BATS_TEST_TMPDIR/error"
    until_ok 10 gone "$other"
}

@test "unpacking looks up no missing name at the master, and times travel with the content" {
    mkdir "$BATS_TEST_TMPDIR/tree"
    (cd "$BATS_TEST_TMPDIR/tree" && seq 100 | split -l 1 && touch -d @1000 ./*)
    local lookups=$(asked lookup) changes=$(asked setattr)
    tar c -C "$BATS_TEST_TMPDIR" tree | tar x --no-same-owner --no-same-permissions
    [ $(($(asked lookup) - lookups)) -lt 50 ]
    [ $(($(asked setattr) - changes)) -lt 50 ]
    second_up
    [ "$(stat -c %Y "$B"/tree/* | uniq -c | xargs)" = "100 1000" ]
}

has_events() {
    [ "$(wc -l <"$BATS_TEST_TMPDIR/events")" -ge "$1" ]
}

@test "cv fs watch shows what a mount changes, and ends when its directory is gone" {
    mkdir -p top/old/{1..50}
    timeout $((120 * ${CV_PATIENCE:-1})) cv --dir "$CLUSTER" fs watch -r --json top >"$BATS_TEST_TMPDIR/events" 2>"$BATS_TEST_TMPDIR/said" 3>&- &
    local watcher=$! step events=0 listed
    until_ok 20 grep -q 'watching 52 names' "$BATS_TEST_TMPDIR/said"
    listed=$(asked readdir)
    for step in 'mkdir top/d' ': >top/d/f' 'echo x >>top/d/f' 'chmod 600 top/d/f' 'mv top/d/f away' 'rmdir top/d'; do
        eval "$step"
        until_ok 20 has_events $((++events))
    done
    # Notices brought these. It also lists everything now and then, but that would have taken 50 requests for each step.
    [ $(($(asked readdir) - listed)) -lt $((5 * 50)) ]
    rmdir top/old/*
    until_ok 20 has_events $((events += 50))
    for step in top/old top; do
        rmdir $step
        until_ok 20 has_events $((++events))
    done
    wait "$watcher"
    run -0 jq -r 'select(.path | contains("/old/") | not) | .event + .path' "$BATS_TEST_TMPDIR/events"
    [ "$(xargs <<<"${output//:\/${W##*/}\/top/}")" = "created/d created/d/f modified/d/f attributes/d/f deleted/d/f deleted/d deleted/old deleted" ]
    run -1 cv --dir "$CLUSTER" fs watch :/nowhere
    has "No such file"
}

@test "stat of a long listing's names in any order rarely needs the master, and still shows changes" {
    "$CV_TOOLS/cv-names" "unix:$CLUSTER/run/master.sock" "/${W##*/}/many" 5000
    second_up
    local lookups=$(asked lookup)
    [ "$(ls -U "$B/many" | sort -r | (cd "$B/many" && xargs stat -c %s) | uniq -c | xargs)" = "5000 0" ]
    [ $(($(asked lookup) - lookups)) -lt 2500 ]
    echo more >many/name-0001999
    rm many/name-0002999
    [ "$(stat -c %s "$B/many/name-0001999")" = 5 ]
    [ ! -e "$B/many/name-0002999" ]
}
