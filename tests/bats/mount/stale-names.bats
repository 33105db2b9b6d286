#!/usr/bin/env bats
# Another host changes names in a directory that a call of this mount keeps locked, so the kernel cannot forget them.
# run-bats: 40 s
load ../lib
load ../own-cluster

export PYTHONPATH=$CV_ROOT/tests/bats PYTHONDONTWRITEBYTECODE=1

# Runs the Python of stdin in a mount. Its directory "locked" has the files 0 to 7 and d/f, and "free" is empty.
#   lock()        a link holds "locked", and waits for a silent mount
#   unlock()      ends that
#   endanger_all() leaves the kernel an old name of a directory, so any change may get ESTALE
#   other(...)    cv fs, which the silent mount does not delay
#   begin(call)   runs it in a thread, until it has returned or waits for a lock. Returns its future
in_mount() { # [OPTIONS]
    long_leases
    up --capacity 256MiB
    host a -s fuse.entry_timeout_ms=60s -s fuse.attr_timeout_ms=60s -s fuse.names=sync "$@"
    host silent
    cat >test.py <<'EOF'
import concurrent.futures, os, pathlib, signal, socket, subprocess, sys, threading, time
from freeze import freeze
cluster, silent = sys.argv[1:]
os.chdir(f"{cluster}/a")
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
def endanger_all():
    other("mv", ":/locked/d", ":/locked/e")
def unlock():
    assert not holder.done()
    os.kill(int(silent), signal.SIGCONT)
    holder.result()
for name in "locked", "locked/d", "free", "watched":
    os.mkdir(name)
for name in *(f"locked/{i}" for i in range(8)), "locked/d/f", "watched/f":
    write(name, text="old")
EOF
    cat >>test.py
    frozen=$(daemon_of "${started[silent]}")
    python3 test.py "$CLUSTER" "$frozen"
}

@test "no call changes a file by a name that it has lost in a locked directory" {
    in_mount <<'EOF'
lock()
for i in range(8):
    other("mv", f":/locked/{i}", f":/free/{i}")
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
other("mv", ":/locked/1", ":/locked/0")
other("mv", ":/locked/3", ":/locked/2")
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
for i in range(8):
    other("mv", f":/locked/{i}", f":/free/{i}")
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
other("rm", "-r", ":/locked/d")
other("mkdir", ":/locked/d")
calls = [begin(lambda: write("locked/d/f")), begin(lambda: os.mkdir("locked/d/e"))]
unlock()
assert [c.result() for c in calls] == [None, None]
assert sorted(os.listdir("locked/d")) == ["e", "f"]
EOF
}

@test "valid names and open files get no error while a locked directory has an old name" {
    in_mount <<'EOF'
os.mkfifo("free/fifo")
moved, fifo, directory = os.open("locked/0", os.O_RDWR), os.open("free/fifo", os.O_RDWR), os.open("locked/d", os.O_RDONLY)
def work(n):
    for fd in moved, fifo, directory:
        os.fchmod(fd, 0o700)
        os.utime(fd)
    os.setxattr(moved, f"user.{n}", b"")
    os.removexattr(moved, f"user.{n}")
    os.ftruncate(moved, 3)
    write(f"/proc/self/fd/{moved}", "r+")
    write("locked/1", "r+")
    d = f"free/{n}"
    os.mkdir(d)
    write(f"{d}/f")
    os.symlink("made", f"{d}/symlink")
    write(f"{d}/symlink")
    os.link(f"{d}/f", f"{d}/link")
    os.rename(f"{d}/link", f"{d}/renamed")
    os.rename(f"{d}/renamed", f"{d}/made")
    os.truncate(f"{d}/f", 1)
    os.chmod(f"{d}/.", 0o700)
    os.chmod(f"{d}/..", 0o755)
    os.chmod(f"/proc/self/fd/{os.open(f'{d}/f', os.O_PATH)}", 0o600)
    os.close(os.open(d, os.O_TMPFILE | os.O_WRONLY))
    socket.socket(socket.AF_UNIX).bind(f"{d}/socket")
    for name in os.listdir(d):
        os.unlink(f"{d}/{name}")
    os.rmdir(d)
lock()
other("mv", ":/locked/0", ":/free/moved")
endanger_all()
list(concurrent.futures.ThreadPoolExecutor(4).map(work, range(8)))
unlock()
list(concurrent.futures.ThreadPoolExecutor(4).map(work, range(8)))
EOF
}

@test "an overlay that writes to the mount gets no error while a locked directory has an old name" {
    needs_root "it mounts an overlay"
    in_mount <<'EOF'
for name in "free/upper", "free/work", "../lower", "../overlay":
    os.mkdir(name)
write("../lower/f", text="old")
subprocess.run(["mount", "-t", "overlay", "overlay", "-o", "lowerdir=../lower,upperdir=free/upper,workdir=free/work", "../overlay"], check=True)
try:
    lock()
    endanger_all()
    write("../overlay/f", "a")
    unlock()
    assert read("../overlay/f") == "oldnew"
finally:
    subprocess.run(["umount", "-l", "../overlay"], check=True)
EOF
}

@test "an open device gets no error while a locked directory has an old name" {
    needs_root "it makes a device"
    in_mount -s fuse.mount_options=dev <<'EOF'
os.mknod("free/null", 0o20600, os.stat("/dev/null").st_rdev)
device = os.open("free/null", os.O_RDWR)
lock()
endanger_all()
os.fchmod(device, 0o640)
unlock()
EOF
}

@test "a scanner that fanotify gives writable descriptors gets no error while a locked directory has an old name" {
    needs_root "for fanotify"
    python3 -c 'import ctypes; exit(ctypes.CDLL(None).fanotify_init(0, 0) < 0)' || skip "needs fanotify"
    in_mount <<'EOF'
import ctypes
libc = ctypes.CDLL(None)
FAN_MARK_ADD, FAN_OPEN, AT_FDCWD = 1, ctypes.c_uint64(0x20), -100
events = libc.fanotify_init(0, os.O_RDWR | os.O_CLOEXEC)
assert libc.fanotify_mark(events, FAN_MARK_ADD, FAN_OPEN, AT_FDCWD, b"locked/1") == 0
read("locked/1")
lock()
endanger_all()
assert os.read(events, 4096)
unlock()
EOF
}

@test "an overlay that reads from the mount gets no error while a locked directory has an old name" {
    needs_root "it mounts an overlay"
    in_mount <<'EOF'
for name in "../upper", "../work", "../overlay":
    os.mkdir(name)
write("free/f", text="old")
subprocess.run(["mount", "-t", "overlay", "overlay", "-o", "lowerdir=free,upperdir=../upper,workdir=../work", "../overlay"], check=True)
try:
    lock()
    endanger_all()
    assert os.listdir("../overlay") == ["f"]
    write("../overlay/f", "a")
    unlock()
    assert read("../overlay/f") == "oldnew"
finally:
    subprocess.run(["umount", "-l", "../overlay"], check=True)
EOF
}

# The mount must know that the kernel has the name as a directory or symlink. One old name a test: it makes the mount refuse for all.
old_name_is_not_followed() { # HOW the kernel gets it
    HOW=$1 in_mount <<'EOF'
import ctypes
def by_look_up(name):
    other("mkdir", f":/{name}")
    os.stat(name)
def by_listing(name):
    other("mkdir", f":/{name}")
    os.listdir("locked")
def by_rename(name):
    os.rename("locked/d", name)
def by_exchange(name):
    os.mkdir("free/e")
    write(name)
    assert ctypes.CDLL(None).renameat2(-100, name.encode(), -100, b"free/e", 2) == 0
def by_symlink(name):
    os.symlink("../free", name)
globals()[os.environ["HOW"]]("locked/way")
lock()
other("mv", ":/locked/way", ":/free/moved")
call = begin(lambda: os.mkdir("locked/way/new"))
unlock()
assert is_missed(call), "WRONG: a renamed directory has changed"
EOF
}

@test "no call follows the old name of a directory that was looked up" { old_name_is_not_followed by_look_up; }
@test "no call follows the old name of a directory that was listed" { old_name_is_not_followed by_listing; }
@test "no call follows the old name of a directory that this mount has renamed" { old_name_is_not_followed by_rename; }
@test "no call follows the old name of a directory that this mount has exchanged" { old_name_is_not_followed by_exchange; }
@test "no call follows the old name of a symlink" { old_name_is_not_followed by_symlink; }
