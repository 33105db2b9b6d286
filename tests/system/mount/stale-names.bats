#!/usr/bin/env bats
# Another host changes names in a directory that a call of this mount keeps locked, so the kernel keeps their entries until they expire.
# run-bats: 60 s
load ../lib
load ../own-cluster

export PYTHONPATH=$CV_ROOT/tests/system PYTHONDONTWRITEBYTECODE=1

# Runs the Python of stdin in a mount. Its directory "locked" has the files 0 to 7 and d/f, and the directory "unseen". "free" is empty.
#   lock()        a link holds "locked", and waits for a silent mount
#   unlock()      ends that
#   other(...)    cv fs, which the silent mount does not delay
#   lose(...)     such a command, which removes the name that comes first
#   move(...)     several renames of that kind at once
#   begin(call)   runs it in a thread, until it has returned or waits for a lock. Returns its future
# After lock(), the kernel should still have each name that it loses. On a slow machine the entry expires first, and the test says so.
in_mount() { # [OPTIONS]
    long_leases
    up --capacity 256MiB
    host a -s fuse.entry_timeout_ms=2s -s fuse.attr_timeout_ms=2s -s fuse.names=sync "$@"
    host silent
    cat >test.py <<'EOF'
import concurrent.futures, os, pathlib, signal, socket, subprocess, sys, threading, time
from freeze import freeze
cluster, silent, daemon = sys.argv[1:]
os.chdir(f"{cluster}/a")
holder = None
def other(*words):
    return subprocess.run(["cv", "--dir", cluster, "fs", *words], check=True, stdout=subprocess.PIPE, text=True).stdout
def until(condition):
    assert any(condition() or time.sleep(0.01) for _ in range(2000))
def begin(call):
    pool = concurrent.futures.ThreadPoolExecutor(1)
    stat = pathlib.Path(f"/proc/self/task/{pool.submit(threading.get_native_id).result()}/stat")
    future = pool.submit(call)
    future.pool = pool  # keeps the thread
    until(lambda: future.done() or ") D" in stat.read_text())
    return future
def write(path, mode="w", text="new"):
    with open(path, mode) as f:
        f.write(text)
def read(path):
    return pathlib.Path(path).read_text()
def is_missed(future):
    return isinstance(future.exception(), FileNotFoundError)
def lock():
    global holder
    os.stat(f"{cluster}/silent/watched/f")
    freeze(silent)
    holder = concurrent.futures.ThreadPoolExecutor().submit(os.link, "watched/f", "locked/held")
    until(lambda: "held" in other("ls", ":/locked"))
def lose(name, *words):
    change = concurrent.futures.ThreadPoolExecutor().submit(other, *words)
    if holder:
        until(lambda: change.done() or subprocess.run(["cv", "--dir", cluster, "fs", "stat", f":/{name}"], capture_output=True).returncode)
        cached = begin(lambda: os.close(os.open(name, os.O_PATH | os.O_NOFOLLOW)))
        if not cached.done() or cached.exception():
            write(f"{cluster}/expired", "a", f" {name}")
    change.result()
def move(*pairs):
    list(concurrent.futures.ThreadPoolExecutor(len(pairs)).map(lambda p: lose(p[0], "mv", f":/{p[0]}", f":/{p[1]}"), pairs))
ALL = [(f"locked/{i}", f"free/{i}") for i in range(8)]
def unlock():
    assert not holder.done()
    os.kill(int(silent), signal.SIGCONT)
    holder.result()
other("mkdir", "-p", ":/locked/unseen")
for name in "locked/d", "free", "watched":
    os.mkdir(name)
for name in *(f"locked/{i}" for i in range(8)), "locked/d/f", "watched/f":
    write(name, text="old")
EOF
    cat >>test.py
    frozen=$(daemon_of "${started[silent]}")
    python3 test.py "$CLUSTER" "$frozen" "$(daemon_of "${started[a]}")"
    [ ! -e "$CLUSTER/expired" ] || echo "# the race was not seen, because the kernel no longer had:$(<"$CLUSTER/expired")" >&3
}

@test "no call changes a file by a name that it has lost in a locked directory" {
    in_mount <<'EOF'
lock()
move(*ALL)
calls = [begin(call) for call in (
    lambda: write("locked/0", "w"), lambda: write("locked/1", "a"), lambda: write("locked/2", "r+"),
    lambda: os.truncate("locked/3", 0), lambda: os.chmod("locked/4", 0), lambda: os.utime("locked/5", (1, 1)),
    lambda: os.setxattr("locked/6", "user.a", b""), lambda: os.link("locked/7", "free/link"))]
unlock()
assert [is_missed(c) for c in calls] == [False] * 2 + [True] * 6, [c.exception() for c in calls]
assert [read(f"free/{i}") for i in range(8)] == ["old"] * 8, "WRONG: a renamed file has changed"
assert read("locked/0") == read("locked/1") == "new"
EOF
}

@test "an append reaches the file that has replaced another in a locked directory" {
    in_mount <<'EOF'
old = open("locked/0")  # so it stays, while the old 2 is deleted
lock()
move(("locked/1", "locked/0"), ("locked/3", "locked/2"))
appends = [begin(lambda: write("locked/0", "a")), begin(lambda: write("locked/2", "a"))]
unlock()
assert [a.result() for a in appends] == [None, None]
assert (read("locked/0"), read("locked/2"), old.read()) == ("oldnew", "oldnew", "old"), "WRONG: an append is lost"
EOF
}

@test "no call changes a directory by a name that it has lost in a locked directory" {
    in_mount <<'EOF'
calls = [
    lambda: write("locked/0/f", "r+"), lambda: write("locked/1/new"), lambda: os.mkdir("locked/2/new"),
    lambda: os.unlink("locked/3/f"), lambda: os.rename("locked/4/f", "locked/4/new"), lambda: os.listdir("locked/5"),
    lambda: os.symlink("f", "locked/6/new"), lambda: os.chmod("locked/7", 0)]
for i in range(8):
    os.unlink(f"locked/{i}")
    os.mkdir(f"locked/{i}")
    write(f"locked/{i}/f", text="old")
lock()
move(*ALL)
calls = [begin(call) for call in calls]
unlock()
assert all(map(is_missed, calls)), [c.exception() for c in calls]
assert all(os.listdir(f"free/{i}") == ["f"] and read(f"free/{i}/f") == "old" for i in range(8))
EOF
}

@test "a new file goes into the directory that has replaced another in a locked directory" {
    in_mount <<'EOF'
os.unlink("locked/d/f")
lock()
lose("locked/d", "rm", "-r", ":/locked/d")
other("mkdir", ":/locked/d")
calls = [begin(lambda: write("locked/d/f")), begin(lambda: os.mkdir("locked/d/e"))]
unlock()
assert [c.result() for c in calls] == [None, None]
assert sorted(os.listdir("locked/d")) == ["e", "f"]
EOF
}

@test "no call finds a name that a locked directory has lost, even if it changes nothing, or the file is open" {
    in_mount <<'EOF'
os.mkfifo("locked/fifo")
kept = open("locked/0")
lock()
move(*ALL, ("locked/d", "free/d"), ("locked/fifo", "free/fifo"))
calls = [begin(call) for call in (
    lambda: os.chmod("locked/0", 0), lambda: os.stat("locked/1"), lambda: read("locked/2"), lambda: os.chmod("locked/fifo", 0),
    lambda: os.open("locked/d", os.O_PATH), lambda: socket.socket(socket.AF_UNIX).bind("locked/d/socket"))]
unlock()
assert all(map(is_missed, calls)), f"WRONG: {[c.exception() for c in calls]}"
EOF
}

@test "no call finds a lost name for which the queue of invalidations had no space" {
    CV_TEST_BOUNDS=cvfs_notices=1 in_mount <<'EOF'
lock()
move(ALL[0])
write("free/late")
move(("free/late", "free/moved"))
found = os.path.exists("free/late")
unlock()
assert not found, "WRONG: the old name is still there"
EOF
}

# The rename locks its directory, and then waits in the kernel for a file that the link holds.
@test "a rename does not move the entry of a file that another host has just replaced" {
    in_mount <<'EOF'
write("free/f", text="first")
write("free/g", text="second")
os.link("watched/f", "free/target")
kept = open("free/f")
lock()
rename = begin(lambda: (os.rename("free/f", "free/target"), read("free/target"))[1])
replace = concurrent.futures.ThreadPoolExecutor().submit(move, ("free/g", "free/f"))
until(lambda: other("cat", ":/free/f") == "second")
unlock()
assert rename.result() == "second", "WRONG: the new name leads to the replaced file"
replace.result()
EOF
}

@test "a rename does not move the entry of a replaced file if the notice of the replacement has died with the daemon" {
    in_mount <<'EOF'
kept = open("locked/0")
write("locked/1", text="second")
freeze(daemon)
replace = concurrent.futures.ThreadPoolExecutor().submit(move, ("locked/1", "locked/0"))
until(lambda: other("cat", ":/locked/0") == "second")
os.kill(int(daemon), signal.SIGKILL)
os.rename("locked/0", "locked/target")
assert read("locked/target") == "second", "WRONG: the new name leads to the replaced file"
replace.result()
EOF
}

# Each round has a new directory, whose entries both kernels would cache.
@test "two mounts that remove each other's cached names at once both return, and then find none" {
    long_leases
    up --capacity 256MiB
    host a -s fuse.names=sync
    host b -s fuse.names=sync
    cd "$CLUSTER"
    python3 - <<'EOF'
import concurrent.futures, os, threading
barrier = threading.Barrier(2, timeout=60)
def work(host, other):
    for d in range(100):
        os.stat(f"{host}/{d}/{other}")
        barrier.wait()
        os.rmdir(f"{host}/{d}/{host}")
        assert not os.path.exists(f"{other}/{d}/{host}"), "WRONG: the old name is still there"
for d in range(100):
    os.makedirs(f"a/{d}/a")
    os.mkdir(f"a/{d}/b")
list(concurrent.futures.ThreadPoolExecutor(2).map(work, "ab", "ba"))
EOF
}

@test "two mounts that change the same names do not wait for each other's leases to run out" {
    long_leases
    up --capacity 256MiB
    host a
    host b
    "$CV_ROOT/tests/support/tools/many-hosts" churn 200 "$CLUSTER"/{a,b}
    [ "$(master_metric curvine_master_leases_run_out_total)" = 0 ]
}

# The mount must know that the kernel has the entry.
old_name_is_not_followed() { # HOW the kernel gets it
    HOW=$1 in_mount <<'EOF'
import ctypes
def by_look_up(name):
    os.stat(name)
def by_listing(name):
    os.listdir("locked")
def by_rename(name):
    os.rename("locked/d", name)
def by_exchange(name):
    os.mkdir("free/e")
    write(name)
    assert ctypes.CDLL(None).renameat2(-100, name.encode(), -100, b"free/e", 2) == 0
def by_symlink(name):
    os.symlink("../free", name)
how = globals()[os.environ["HOW"]]
way = "locked/unseen" if how in (by_look_up, by_listing) else "locked/way"
how(way)
lock()
move((way, "free/moved"))
call = begin(lambda: os.mkdir(f"{way}/new"))
unlock()
assert is_missed(call), "WRONG: a renamed directory has changed"
EOF
}

@test "no call follows the old name of a directory that was looked up" { old_name_is_not_followed by_look_up; }
@test "no call follows the old name of a directory that was listed" { old_name_is_not_followed by_listing; }
@test "no call follows the old name of a directory that this mount has renamed" { old_name_is_not_followed by_rename; }
@test "no call follows the old name of a directory that this mount has exchanged" { old_name_is_not_followed by_exchange; }
@test "no call follows the old name of a symlink" { old_name_is_not_followed by_symlink; }
