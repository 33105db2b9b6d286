#!/usr/bin/env bats
# cv-fuse: what POSIX and Linux promise of a file beyond its bytes: when a write is on disk, and its times.
# run-bats: 45 s
load ../lib
load ../mounted

# How many files the worker has brought to its disk because a client asked.
synced() {
    worker_metric 'curvine_worker_op_seconds_count{op="block_sync"}'
}

@test "a synchronous write is on disk when it returns, whichever way it goes" {
    cat >"$BATS_TEST_TMPDIR/write.py" <<'PY'
import fcntl, mmap, os, sys
way, size = sys.argv[1], int(sys.argv[2])
data = mmap.mmap(-1, size) # aligned, as O_DIRECT wants it
data.write(b"x" * size)
opened = {"O_DIRECT|O_DSYNC": os.O_DIRECT | os.O_DSYNC, "O_DIRECT|O_SYNC": os.O_DIRECT | os.O_SYNC,
          "O_DIRECT, RWF_DSYNC": os.O_DIRECT, "O_DIRECT|O_APPEND|O_DSYNC": os.O_DIRECT | os.O_APPEND | os.O_DSYNC,
          "O_SYNC": os.O_SYNC, "RWF_DSYNC": 0, "O_DSYNC, then O_DIRECT": os.O_DSYNC}[way]
fd = os.open("f", os.O_WRONLY | os.O_CREAT | opened, 0o600)
if "then" in way:
    fcntl.fcntl(fd, fcntl.F_SETFL, os.O_DIRECT)
assert os.pwritev(fd, [data], 0, os.RWF_DSYNC if "RWF" in way else 0) == size
print("written", flush=True)
sys.stdin.read()
PY
    local way before writer
    for way in "O_DIRECT|O_DSYNC" "O_DIRECT|O_SYNC" "O_DIRECT, RWF_DSYNC" "O_DIRECT|O_APPEND|O_DSYNC" "O_SYNC" "RWF_DSYNC" \
        "O_DSYNC, then O_DIRECT"; do
        before=$(synced)
        python3 "$BATS_TEST_TMPDIR/write.py" "$way" 1048576 </dev/null | grep -q written
        echo "$way: $before, now $(synced)"
        [ "$(synced)" -gt "$before" ]
        rm f
        # A small file lies with the master: that has it while the file is still open.
        coproc python3 "$BATS_TEST_TMPDIR/write.py" "$way" 512
        writer=$COPROC_PID # bash unsets it as soon as the process ends
        read -r -u "${COPROC[0]}" _
        [ "$(cv --dir "$CLUSTER" fs cat ":/${W##*/}/f" | wc -c)" = 512 ]
        eval "exec ${COPROC[1]}>&-"
        wait "$writer"
        rm f
    done
}

@test "fsync by a new descriptor reaches what a closed one wrote" {
    local before size
    for size in 20K 3M; do
        head -c $size /dev/zero >$size
        before=$(synced)
        sync $size
        [ "$(synced)" -gt "$before" ]
    done
}

@test "a file is on disk before it replaces another, and other renames sync nothing" {
    local before directory at=:/${W##*/}
    replaces() { # COMMAND...
        before=$(synced)
        "$@"
        [ "$(synced)" -gt "$before" ]
    }
    mkdir own
    for directory in own .; do
        head -c 20K /dev/zero >$directory/new
        before=$(synced)
        mv $directory/new $directory/f
        echo small >$directory/new
        mv $directory/new $directory/f
        [ "$(synced)" = "$before" ]

        head -c 20K /dev/zero >$directory/new
        replaces mv $directory/new $directory/f
        replaces python3 -c 'import os, sys
os.chdir(sys.argv[1])
os.write(os.open("new", os.O_WRONLY | os.O_CREAT, 0o200), bytes(30000))
os.rename("new", "f")' $directory
        [ "$(stat -c %s $directory/f)" = 30000 ]
    done
    head -c 40K /dev/zero >new
    replaces cv --dir "$CLUSTER" fs mv "$at/new" "$at/f"
    [ "$(stat -c %s f)" = 40960 ]
}

@test "asynchronous synchronous writes are on disk when they are done" {
    needs fio
    local engine before
    for engine in io_uring libaio; do
        before=$(synced)
        fio --name=w --filename=f --ioengine=$engine --iodepth=4 --direct=1 --sync=dsync --rw=write --bs=64k --size=1m \
            --fallocate=none --output="$BATS_TEST_TMPDIR/fio.out" || { cat "$BATS_TEST_TMPDIR/fio.out"; return 1; }
        echo "$engine: $before, now $(synced)"
        [ "$(synced)" -ge $((before + 4)) ] # 16 writes, up to 4 at a time
        rm f
    done
}

@test "the time that is set on a file counts, also while it is open: cp -p, tar, rsync" {
    local size
    for size in 5 100000; do
        random_file s $size
        touch -d @1000.123456789 s
        cp -p s c
        [ "$(stat -c %.9Y s c | tr '\n' ' ')" = "1000.123456789 1000.123456789 " ]
        mkdir out
        tar cf - s c | tar xf - -C out
        [ "$(stat -c %Y out/s out/c | tr '\n' ' ')" = "1000 1000 " ]
        rm -r s c out
    done
    needs rsync
    rsync -a "$CV_ROOT/docs" .
    run -0 rsync -ani "$CV_ROOT/docs" .
    [ -z "$output" ]
}

@test "of writes and times that are set, what came last counts, on this host and on another" {
    other_up
    cat >"$BATS_TEST_TMPDIR/times.py" <<'PY'
import os, sys, time
here, there, size = sys.argv[1], sys.argv[2], int(sys.argv[3])
S = 10**9
path, far = here + "/f", there + "/f"

def commit(fd):
    """What was written here reaches the master; the file stays open."""
    os.close(os.dup(fd))

def check(what, fd, mtime=None, since=None):
    for view in (os.fstat(fd), os.stat(path)):
        got = view.st_mtime_ns
        assert got == mtime if mtime is not None else got >= since, (what, size, got, mtime, since)
    return os.fstat(fd)

def later():
    """A time before everything that follows: clocks of the kernel tick in steps."""
    now = time.time_ns()
    time.sleep(0.01)
    return now

for given in (1000 * S, -5 * S + 7, time.time_ns() + 1000 * S): # long ago, before 1970, in the future
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
    os.write(fd, b"x" * size)
    os.utime(fd, ns=(1, given))
    ctime = check("set on an open file", fd, given).st_ctime_ns
    commit(fd)
    assert check("set, then committed", fd, given).st_ctime_ns == ctime, "a commit has moved ctime"
    assert os.stat(far).st_mtime_ns == given, "seen by the other host"
    since = later()
    os.pwrite(fd, b"y", 0)
    assert check("written after it was set", fd, since=since).st_mtime_ns < time.time_ns() + S
    since = check("written", fd, since=since).st_mtime_ns
    os.fchmod(fd, 0o640)
    commit(fd)
    check("chmod and a commit do not move it", fd, since)
    assert os.stat(far).st_mtime_ns == since and os.stat(far).st_mode & 0o777 == 0o640

    os.utime(fd, ns=(1, given))
    since = later()
    os.ftruncate(fd, size // 2)
    check("truncated after it was set", fd, since=since)
    os.utime(fd, ns=(1, given))
    check("set after it was truncated", fd, given)
    with open(path, "ab") as f:
        since = later()
        f.write(b"z")
    check("appended to after it was set", fd, since=since)

    os.pwrite(fd, b"w", 0) # the master does not know of it yet
    time.sleep(0.01)
    os.utime(far, ns=(1, given))
    commit(fd)
    assert os.stat(far).st_mtime_ns == given, "set by the other host after the write"
    os.close(fd)
    assert os.stat(far).st_mtime_ns == given
    fd = os.open(path, os.O_RDWR)
    os.utime(far, ns=(1, given))
    since = later()
    os.pwrite(fd, b"v", 0)
    os.close(fd)
    assert os.stat(far).st_mtime_ns >= since, "written after the other host set it"
    os.unlink(path)
PY
    local size
    for size in 100 100000; do
        python3 "$BATS_TEST_TMPDIR/times.py" "$W" "$OTHER/${W##*/}" $size
    done
    other_down
}

# How many messages told the master of reads.
told() {
    master_metric 'curvine_master_op_seconds_count{op="accessed"}'
}

# atime and mtime as the cluster has them: the other mount has read nothing.
atime_there() {
    stat -c %.9X "$OTHER/${W##*/}/$1"
}

# bats test_tags=long
@test "reading moves atime as relatime has it: of files, of directories, once a day" {
    local name time before
    other_up
    mkdir d
    for name in small large; do
        random_file $name $([ $name = small ] && echo 100 || echo 300000)
        touch -m -d '3 days ago' $name
        touch -a -d '2 days ago' $name
    done
    forget
    for name in small large d; do
        time=$(stat -c %.9X $name)
        if [ $name = d ]; then ls -A d; else cat $name >/dev/null; fi
        [ "$(stat -c %.9X $name)" != "$time" ] # at once, here
        until_ok 20 eval "[ \"\$(stat -c %.9X $name)\" = \"\$(atime_there $name)\" ]"
        [ "$(stat -c %X $name)" -ge $(($(date +%s) - 60)) ]
    done
    [ "$(stat -c %Y large)" -lt $(($(date +%s) - 86400)) ] # mtime stays

    # Read again, from the cluster and from the kernel's pages: nobody is told. Who reads "last" tells of all that was read before.
    before=$(told)
    time=$(stat -c %.9X small large d)
    cat small large >/dev/null
    forget
    cat small large >/dev/null
    ls -A d
    python3 -c 'import os; os.read(os.open("last", os.O_RDWR | os.O_CREAT | os.O_NOATIME), 5)'
    echo last >last
    name=$(atime_there last)
    cat last
    until_ok 20 eval "[ \"\$(atime_there last)\" != $name ]"
    [ "$(stat -c %.9X small large d)" = "$time" ]
    [ "$(told)" = $((before + 1)) ]

    # Read, written and read by one descriptor.
    exec 7<>large
    head -c 1 <&7 >/dev/null
    time=$(stat -c %.9X large)
    echo more >&7
    forget
    head -c 1 <&7 >/dev/null
    exec 7<&-
    [ "$(stat -c %.9X large)" != "$time" ]
    other_down
}

# Reads a new file, and waits until the cluster knows. That report includes all earlier reads.
report_reads() { # NAME
    echo new >"$1"
    cat "$1"
    until_ok 20 eval "[ \"\$(atime_there $1)\" = \"\$(stat -c %.9X $1)\" ]"
}

@test "reading a bucket that is read-only here, or a mount with noatime, reports no access to the master" {
    local before time
    mkdir "$BATS_TEST_TMPDIR/bucket"
    random_file "$BATS_TEST_TMPDIR/bucket/f" 100000
    touch -d '5 days ago' "$BATS_TEST_TMPDIR/bucket/f"
    cv --dir "$CLUSTER" mount "file://$BATS_TEST_TMPDIR/bucket" ":/${W##*/}/b"
    echo x >f
    other_up -s fuse.mount_options=noatime
    report_reads first # those of earlier tests
    before=$(told)
    time=$(stat -c %.9X b b/f f)
    ls b
    cat b/f >/dev/null
    cat "$OTHER/${W##*/}/f"
    ls "$OTHER/${W##*/}"
    report_reads last
    [ "$(stat -c %.9X b b/f f)" = "$time" ]
    [ "$(told)" = $((before + 1)) ]
    other_down
    cv --dir "$CLUSTER" umount ":/${W##*/}/b"
}

@test "two hosts write one file at once: nothing is lost, and nothing is damaged" {
    other_up
    cat >"$BATS_TEST_TMPDIR/both.py" <<'PY'
import os, sys
hosts, size, rounds = sys.argv[1:], 5000, 10

def write(k):
    fd = os.open(f"{hosts[k]}/{name}", os.O_WRONLY)
    for i in range(rounds):
        assert os.pwrite(fd, b"%d" % k * size, (2 * i + k) * size) == size
    os.fsync(fd)
    os.close(fd)
    return 0

for n in range(10):
    name = f"both{n}"
    open(f"{hosts[0]}/{name}", "w").close()
    children = []
    for k in range(2):
        children.append(os.fork())
        if not children[k]:
            os._exit(write(k))
    lost = [os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) for pid in children]
    assert lost == [0, 0], lost
    for host in hosts:
        with open(f"{host}/{name}", "rb") as f:
            got = f.read()
        for k in range(2):
            whole = all(got[(2 * i + k) * size:(2 * i + k + 1) * size] == b"%d" % k * size for i in range(rounds))
            assert whole, (name, host, k)
PY
    python3 "$BATS_TEST_TMPDIR/both.py" "$W" "$OTHER/${W##*/}"
    other_down
}
