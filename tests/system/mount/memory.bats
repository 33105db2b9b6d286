#!/usr/bin/env bats
# The memory of a mount. tests/unit/fuse/test_cvfs_channel.c has the budget of its requests.
# run-bats: 50 s
load ../lib
load ../own-cluster
load ../restart

export CV_TEST_HOST=2,8 # the default budget is larger on larger hosts
OTHER_MIB=16 # of the daemon's memory, which is not for buffers

is_sanitized() { grep -q 'lib[at]san' "/proc/$(serving a)/maps"; }

# The worker's files may lie on tmpfs.
mapped_mib() { awk '$1 == "RssFile:" || $1 == "RssShmem:" { kib += $2 } END { print int(kib / 1024) }' "/proc/$(serving a)/status"; }

crowd() { # FILES BUDGET-IN-MIB
    local both mapped
    "$CV_TOOLS/cv-many" "$CLUSTER/a" "$1" "$1" "$(serving a)" >figures
    cat figures
    read -r _ _ _ _ both mapped <figures
    is_sanitized || [ $((both + mapped)) -le $(($2 + OTHER_MIB)) ]
}

@test "many writers and readers at once stay within the default budget" {
    up
    host a
    crowd 150 128
    is_sanitized || [ "$(cut -d" " -f3 figures)" -le 32 ] # private
}

# bats test_tags=long
@test "many writers and readers stay within the least budget, also while the daemon is replaced" {
    up
    host a -s fuse.memory_bytes=32MiB
    crowd 100 32
    head -c 64M /dev/urandom | tee large >"$CLUSTER/a/large"
    local fd before
    exec {fd}<"$CLUSTER/a/large"
    before=$(mapped_mib)
    cmp large "$CLUSTER/a/large"
    is_sanitized || [ $(($(mapped_mib) - before)) -le 6 ]
    exec {fd}<&-
    start crowd "$CV_TOOLS/cv-many" "$CLUSTER/a" 100 100
    restart a
    until_ok 60 grep -Ex '[0-9]+ [0-9]+' crowd.log
    "$CV_TOOLS/cv-fsx" -n 500 "$CLUSTER/a/fsx"
}

@test "far more files are open, written and read than worker and mount keep descriptors" {
    CV_TEST_BOUNDS=block_files=8 up
    CV_TEST_BOUNDS=client_backings=4,client_blocks=8 host a
    "$CV_ROOT/tests/support/tools/open-files" "$CLUSTER/a" 100 64
    [ "$(find "/proc/$(pid_of worker)/fd" -lname '*/files/*' | wc -l)" -le 40 ]
}

@test "a budget of 0 is none" {
    up
    host a -s fuse.memory_bytes=0
    "$CV_TOOLS/cv-many" "$CLUSTER/a" 4 4
}

all_arrived() { [ "$(find "$CLUSTER/b" -type f -size 512k | wc -l)" = "$1" ]; }

# The supervisor has the kernel drop pages. While it is stopped, they stay, as they do while a READ of theirs is unanswered.
@test "writes that wait for the pages of their readers leave slots and memory to others, and outlive the daemon" {
    up
    host a -s fuse.memory_bytes=32MiB -s fuse.requests_max=32
    host b
    start appenders python3 -uc 'import os, sys, time
from concurrent.futures import ThreadPoolExecutor
names = [f"{sys.argv[1]}/{n}" for n in range(40)]
writers = [os.open(name, os.O_WRONLY | os.O_APPEND | os.O_CREAT) for name in names]
readers = [os.open(name, os.O_RDONLY) for name in names]
content = os.urandom(512 << 10)
print("open")
while not os.path.exists("go"):
    time.sleep(0.01)
assert list(ThreadPoolExecutor(40).map(lambda fd: os.write(fd, content), writers)) == [len(content)] * 40
assert all(os.read(fd, 2 * len(content)) == content for fd in readers)
print("written")' "$CLUSTER/a"
    until_ok 20 grep -q open appenders.log
    frozen=${started[a]}
    kill -STOP "$frozen"
    touch go
    until_ok 20 all_arrived 40
    timeout 10 stat -f "$CLUSTER/a"
    run ! grep written appenders.log
    local daemon
    daemon=$(serving a)
    kill -9 "$daemon"
    kill -CONT "$frozen"
    until_ok 20 grep -q written appenders.log
}

# bats test_tags=long
@test "19,000 files are open at once within the least budget" {
    up
    host a -s fuse.memory_bytes=32MiB
    mkdir "$CLUSTER/a/d"
    prlimit --nofile=19100 python3 -c 'import os, sys
files = [os.open(f"{sys.argv[1]}/{n}", os.O_RDWR | os.O_CREAT) for n in range(19000)]
for n, fd in enumerate(files[::10]):
    os.write(fd, b"%08d" % n * 1000)
for n, fd in enumerate(files[::10]):
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    assert os.pread(fd, 9000, 0) == b"%08d" % n * 1000
for fd in files:
    os.close(fd)' "$CLUSTER/a/d"
}
