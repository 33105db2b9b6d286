#!/usr/bin/env bats
# Small objects are opened, read and closed without the client's control loop, and all promises still hold.
# run-bats: 25 s
load ../lib
load ../own-cluster
load ../restart
load ../catalog

needed_loop() { echo $(($(mount_count opens_fresh_total) + $(mount_count opens_kept_total) - $(light_opens))); }
light_opens() { echo $(($(mount_count opens_light_total) - $(mount_count opens_promoted_total))); }
messages() { requests_of worker block_read block_open block_fill block_keep block_release; }
exceeds() { [ "$(mount_count "$1")" -gt "$2" ]; }
direct() { dd iflag=direct bs=1M status=none "$@"; }

# Without the page cache, and with the catalog.
cold_epoch() {
    python3 -c 'import os, sys
for path in sys.argv[1:]:
    os.posix_fadvise(fd := os.open(path, os.O_RDONLY), 0, 0, os.POSIX_FADV_DONTNEED)
    os.close(fd)' "$set"/p000/*/*
    epoch
}

read_all() { direct_all "$set" | cmp - <(cat "$store"/p000/*/*); }
direct_all() {
    python3 -c 'import mmap, os, sys
buffer = mmap.mmap(-1, 1 << 20)
for path in sys.argv[1:]:
    fd = os.open(path, os.O_RDONLY | os.O_DIRECT)
    sys.stdout.buffer.write(buffer[:os.readv(fd, [buffer])])
    os.close(fd)' "$1"/p000/*/*
}

# Each set of flags needs its own permit.
warm_direct() { until_ok 60 costs 0 needed_loop read_all; }

# bats test_tags=long
@test "a sample of any small size takes one message and no control loop, also in a writable attachment" {
    long_leases
    up
    counted_host a
    for each in "16384 --mode=cache" "112640 --rw" "1048575 --mode=fs"; do
        export FILE_BYTES=${each% *}
        data_set 48 2 1h "${each#* }"
        later_costs 0 needed_loop read_all
        steadily costs 48 messages read_all
        until_ok 20 eval 'c umount -y :/set'
        rm -r "$store"
        until_ok 20 test ! -e "$set"
    done
}

@test "reads that the kernel sends later, and those that find no memory, get the right bytes" {
    long_leases
    export FILE_BYTES=200000
    data_set 60 2
    CV_TEST_BOUNDS=client_sample_memory=16384 counted_host a
    warm
    steadily costs 0 needed_loop cold_epoch
    read_all
}

@test "the open finds an object that was replaced since its listing" {
    data_set 100 2
    counted_host a
    warm_direct
    c free :/set/p000/d000000/f0000000
    replace p000/d000000/f0000000
    [ "$(direct if="$set/p000/d000000/f0000000")" = new ]
}

@test "an open sample takes locks, seeks and a mapping, and gets its content again after its promotion" {
    data_set 100 2
    counted_host a
    host b
    warm_direct
    python3 - "$set" "$CLUSTER/b/set" "$store" <<'END'
import fcntl, mmap, os, sys
here, there, store = (top + "/p000/d000000/f0000000" for top in sys.argv[1:])
content = open(store, "rb").read()
fd, other = os.open(here, os.O_RDONLY | os.O_DIRECT), os.open(there, os.O_RDONLY)
fcntl.flock(fd, fcntl.LOCK_EX)
try:
    fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
    sys.exit("both hosts have the lock")
except BlockingIOError:
    pass
assert os.lseek(fd, 0, os.SEEK_HOLE) == len(content)
buffer = mmap.mmap(-1, 1 << 20)
assert buffer[:os.preadv(fd, [buffer], 0)] == content
os.close(fd)
fcntl.flock(other, fcntl.LOCK_EX)
assert mmap.mmap(os.open(here, os.O_RDONLY), 0, prot=mmap.PROT_READ)[:] == content
END
}

@test "a reader of a sample sees what another host or its own has just written" {
    data_set 400 1 1h --mode fs
    counted_host a
    host b
    warm
    for each in "b f0000100" "a f0000300"; do
        exec 7<"$set/p000/d000000/${each#* }"
        printf fresh | dd conv=notrunc status=none of="$CLUSTER/${each% *}/set/p000/d000000/${each#* }"
        [ "$(head -c 5 <&7)" = fresh ]
        exec 7<&-
    done
}

@test "a reader that waits for a stopped worker can be killed, and the others go on afterwards" {
    data_set 100 2
    counted_host a -s fuse.deadline_ms=10m
    warm_direct
    frozen=$(pid_of worker)
    opened=$(mount_count opens_light_total)
    kill -STOP "$frozen"
    dd iflag=direct bs=1M status=none if="$set/p000/d000000/f0000000" of=/dev/null 3>&- &
    reader=$!
    until_ok 20 exceeds opens_light_total "$opened"
    kill -KILL "$reader"
    until_ok 20 test ! -e "/proc/$reader/exe"
    wait "$reader" || true
    kill -CONT "$frozen"
    read_all
}

# bats test_tags=long
@test "when a worker dies, the other one fetches its samples" {
    up --workers 2
    data_set 100 2
    counted_host a
    warm_direct
    kill_daemon worker-2
    read_all
    WARM=1 epoch :/set
}

# bats test_tags=long
@test "epochs stay right while files change, daemons restart and the attachment is updated" {
    data_set 300 2 1h --mode fs
    counted_host a
    host b
    warm
    for reader in "read_all" "WARM=2 epoch :/set" "TICKETS=1 WARM=2 epoch :/set"; do
        (until [ -e enough ]; do eval "$reader" >/dev/null || exit; done) 3>&- &
        readers+=($!)
    done
    goes_on() { until_ok 60 exceeds opens_light_total $(($(answer_of 20 mount_count opens_light_total) + 300)); }
    chmod 640 "$CLUSTER/b/set/p000/d000000/f0000000"
    goes_on
    c mount update :/set --param max_staleness=2h
    goes_on
    crash a
    goes_on
    kill_and_start worker
    goes_on
    kill_and_start master
    goes_on
    touch "$CLUSTER/b/set/p000/d000001/f0000299"
    touch enough
    for pid in "${readers[@]}"; do wait "$pid"; done
}

@test "reads from the worker of this host are no network traffic" {
    data_set 100 2
    counted_host a
    reports_reads() {
        read_all
        c top --once --json >top.json
        jq -e '[.mounts[] | select(.read_bytes_per_s > 0)] | length > 0' top.json
    }
    until_ok 60 reports_reads
    jq -e '[.mounts[] | select(.read_bytes_per_s > 0).route] == ["local"] and .workers[0].network_bytes_per_s == 0' top.json
}
