#!/usr/bin/env bats
# The daemon of a mount is replaced, or crashes, under its users.
# run-bats: 70 s
load ../lib
load ../own-cluster
load ../restart

# Python in the mount a, with crash() and restart(). B is the mount b.
in_mount() {
    { cat <<'PY'; cat; } >program.py
import ctypes, errno, fcntl, mmap, os, signal, subprocess, sys, threading, time
A, B, SUPERVISOR = sys.argv[1:]
os.chdir(A)

def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)

# Without fork, which would close our files, and so commit them.
def daemons():
    return {int(pid) for pid in os.listdir("/proc") if pid.isdigit() and parent_of(pid) == SUPERVISOR}

def parent_of(pid):
    try:
        return open(f"/proc/{pid}/stat").read().rsplit(")")[-1].split()[1]
    except (OSError, IndexError):
        return None

def crash():
    old = daemons().pop()
    os.kill(old, signal.SIGKILL)
    until(lambda: daemons() - {old})

helper = subprocess.Popen(["sh", "-c", 'while read -r x; do cv mount restart "$0" >&2; echo $?; done', A], cwd="/",
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

def restart():
    helper.stdin.write(b"\n")
    assert helper.stdout.readline() == b"0\n"

def fails(number, call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno == number
    return False
PY
    timeout $((60 * ${CV_PATIENCE:-1})) python3 program.py "$CLUSTER/a" "$CLUSTER/b" "${started[a]}" 3>&-
}

@test "descriptors, mappings, working directories, listings, locks and their waiters survive a restart and a crash" {
    up
    host a
    host b
    in_mount <<'PY'
for number, end in enumerate([restart, crash]):
    os.makedirs(f"{A}/{number}/many")
    os.chdir(f"{A}/{number}")
    content = os.urandom(300000)
    for name in "gone", "mapped", "locked":
        with open(name, "wb") as f:
            f.write(content)
    names = [f"{n:04}" + "x" * 50 for n in range(1500)]
    for name in names:
        os.mknod(f"many/{name}")
    gone, mapped, locked = (os.open(name, os.O_RDWR) for name in ("gone", "mapped", "locked"))
    os.unlink("gone")
    view = mmap.mmap(mapped, 0)
    listing = os.scandir("many")
    seen = [next(listing).name for _ in range(700)]
    for name in seen[::2]:
        os.unlink(f"many/{name}")
    fcntl.lockf(locked, fcntl.LOCK_EX, 100)
    fcntl.lockf(locked, fcntl.LOCK_UN, 10, 20)
    other, wanted = os.open(f"{B}/{number}/locked", os.O_RDWR), os.open("locked", os.O_RDONLY)
    fcntl.flock(other, fcntl.LOCK_EX)
    waiter = threading.Thread(target=fcntl.flock, args=[wanted, fcntl.LOCK_SH], daemon=True)
    waiter.start()
    until(lambda: "request_wait_answer" in open(f"/proc/self/task/{waiter.native_id}/wchan").read() or
          open(f"/proc/self/task/{waiter.native_id}/stat").read().split(") ")[1][0] in "SD")

    end()

    assert os.pread(gone, len(content), 0) == content and view[:] == content
    view[:3] = b"new"
    view.flush()
    assert open(f"{B}/{number}/mapped", "rb").read() == b"new" + content[3:]
    assert seen + [entry.name for entry in listing] == names
    assert fails(errno.EAGAIN, fcntl.lockf, other, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 99)
    fcntl.lockf(other, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 20)
    assert waiter.is_alive()
    fcntl.flock(other, fcntl.LOCK_UN)
    waiter.join()
    assert fails(errno.EAGAIN, fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.close(locked)
    fcntl.lockf(other, fcntl.LOCK_EX | fcntl.LOCK_NB, 100)
    assert sorted(os.listdir(".")) == ["locked", "many", "mapped"]
PY
    alive a
    cv stats --total "$CLUSTER/a"
    c upgrade status --json | jq -e '[.processes[] | select(.name | tostring | endswith("/a"))] | length == 1'
}

@test "a restart commits what was written; a crash gives an error until the file is closed, and keeps what was committed" {
    up
    host a
    in_mount <<'PY'
writer, second, idle = (os.open(name, os.O_RDWR | os.O_CREAT) for name in ("file", "file", "idle"))
os.write(writer, b"a" * 10000)
restart()
os.write(writer, b"b" * 10000)
os.write(idle, b"idle")
os.fsync(writer)
os.fsync(idle)
reader = os.open("file", os.O_RDONLY)
master = int(subprocess.check_output(["pgrep", "-f", f"^cv-master .*{os.path.dirname(A)}/"], cwd="/"))
os.write(writer, b"c")
os.kill(master, signal.SIGSTOP)  # so that nothing is committed
try:
    os.write(writer, b"c" * 10000)
    crash()
finally:
    os.kill(master, signal.SIGCONT)
for _ in range(2):
    for fd in writer, second:
        assert fails(errno.EIO, os.write, fd, b"d") and fails(errno.EIO, os.fsync, fd) and fails(errno.EIO, os.ftruncate, fd, 0)
    crash()
assert fails(errno.EIO, os.close, writer) and fails(errno.EIO, os.close, second)
os.write(idle, b" on")
os.close(idle)
assert open("idle").read() == "idle on"
found = os.read(reader, 50000)
assert found.rstrip(b"c") == b"a" * 10000 + b"b" * 10000
with open("file", "ab") as again:
    again.write(b"e")
assert open("file", "rb").read() == found + b"e"
PY
    grep 'crashed before it had committed' a.log
}

# The successor starts threads after it has restored the open files. Their timers then fire before it has taken over the log.
@test "a successor that starts slowly continues the log of own directories" {
    gcc -D_GNU_SOURCE -shared -fPIC -o slow.so -x c - <<END
#include <dlfcn.h>
#include <pthread.h>
#include <unistd.h>
int pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *), void *arg)
{
    if (gettid() == getpid() && access("$CLUSTER/slow", F_OK) == 0)
        usleep(200000);
    return ((typeof(pthread_create) *)dlsym(RTLD_NEXT, "pthread_create"))(thread, attr, run, arg);
}
END
    up
    LD_PRELOAD=$PWD/slow.so ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" host a
    host b
    in_mount <<'PY'
def fill(directory):
    os.mkdir(directory)
    for name in "abcde":
        os.mknod(f"{directory}/{name}")
    os.fsync(os.open(directory, os.O_RDONLY))

fill("before")
os.mknod("../slow")
os.write(os.open("uncommitted", os.O_CREAT | os.O_WRONLY), b"x")
crash()
fill("after")
for directory in "before", "after":
    assert sorted(os.listdir(f"{B}/{directory}")) == list("abcde"), os.listdir(f"{B}/{directory}")
PY
}

# The second daemon does not know the kernel's size of the file. The kernel does not retry the read of a partly written page.
@test "a read at the end of a file succeeds while a daemon that has inherited the file hands over" {
    up
    host a
    frozen=$(pid_of worker)
    PYTHONPATH=$CV_ROOT/tests/system python3 -B - "$CLUSTER" "$frozen" <<'EOF'
import ctypes, json, os, pathlib, re, signal, subprocess, sys, threading, time
from freeze import freeze
cluster, worker = sys.argv[1:]
restart = ["cv", "--dir", cluster, "mount", "restart", f"{cluster}/a"]
inline, large = (os.open(f"{cluster}/a/{name}", os.O_RDWR | os.O_CREAT) for name in ("inline", "large"))
daemon = json.loads(subprocess.check_output([*restart, "--json"]))[0]["daemon_pid"]
def until(condition):
    assert any(condition() or time.sleep(0.01) for _ in range(3000))
def polls():
    threads = "".join(p.read_text() for p in pathlib.Path(f"/proc/{daemon}/task").glob("*/status"))
    return int(re.search(r"Name:\tlink\n.*?\nvoluntary_ctxt_switches:\t(\d+)", threads, re.S)[1])
second = subprocess.Popen(["sh", "-c", 'read -r _; exec "$@"', "-", *restart], stdin=subprocess.PIPE)  # a later fork would flush
for fd, n in (large, 200000), (inline, 100):
    os.pwrite(fd, bytes(n), 1)
    os.fsync(fd)
freeze(worker)
writer = threading.Thread(target=os.write, args=(large, bytes(32 << 20)))  # delays the handover
writer.start()
until(lambda: hex(large) in pathlib.Path(f"/proc/self/task/{writer.native_id}/syscall").read_text().split()[1:2])
before = polls()
second.stdin.close()
until(lambda: polls() > before + 30)
got = ctypes.CDLL(None).read(inline, ctypes.create_string_buffer(200), 200)  # Python would retry
os.kill(int(worker), signal.SIGCONT)
second.wait()
assert got == 101, got
EOF
}

@test "a few restarts and kills under fsx, tar, SQLite and a mapping" {
    up
    storm 2 8 0
}

# The supervisor starts daemons and probes. Each has the supervisor's arguments until it executes its program.
@test "cv does not take a child that has just been forked for the supervisor" {
    up
    host a
    mkfifo pipe
    local before
    before=$(serving a)
    (exec -a cv-fuse bash -c '(read -r <pipe; true) & echo $! >child' :/ "$CLUSTER/a") 3>&-
    run restart a
    kill "$(<child)"
    [ "$status" = 0 ]
    is_replaced a "$before"
}

@test "a program that cannot take over is refused, and the mount serves on" {
    up
    host a
    echo text >"$CLUSTER/a/file"
    local pid
    pid=$(serving a)
    run -1 restart a --program /bin/false
    has "keeps its daemon"
    cp "$CLUSTER/curvine.yaml" good.yaml
    echo 'nonsense: [' >>"$CLUSTER/curvine.yaml"
    run -1 restart a
    cp good.yaml "$CLUSTER/curvine.yaml"
    has "does not accept the configuration"
    [ "$(serving a)" = "$pid" ]
    run -1 cv mount restart "$PWD"
    has "is not a Curvine mount"

    # After an upgrade, a crash starts the program that served, even if its file is gone.
    cp "$CV_BIN/cv-fuse" newer
    restart a --program newer
    rm newer
    crash a
    [ "$(cat "$CLUSTER/a/file")" = text ]
    [ "$(readlink "/proc/$(serving a)/exe")" = "$PWD/newer (deleted)" ]
    stop a
    [ "$stopped" = 0 ]
    run ! mountpoint -q "$CLUSTER/a"
}

@test "an append that waits for its worker at a crash happens once" {
    up
    host a
    frozen=$(pid_of worker)
    WORKER=$frozen in_mount <<'PY'
fd, worker, written = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND), int(os.environ["WORKER"]), []
os.write(fd, b"a" * 10000)
os.fsync(fd)
os.kill(worker, signal.SIGSTOP)
until(lambda: all(open(f"/proc/{worker}/task/{task}/stat").read().split(") ")[1][0] == "T" for task in os.listdir(f"/proc/{worker}/task")))
writer = threading.Thread(target=lambda: written.append(os.write(fd, b"b" * 10000)))
writer.start()
writer.join(0.5)
crash()
os.kill(worker, signal.SIGCONT)
writer.join()
os.close(fd)
assert written == [10000] and open("log", "rb").read() == b"a" * 10000 + b"b" * 10000
PY
}

@test "a configuration that cannot be read is no crash: the mount waits until it is mended" {
    up
    host a -s fuse.crashes_max=1
    echo text >"$CLUSTER/a/file"
    cp "$CLUSTER/curvine.yaml" good.yaml
    echo 'no: [' >>"$CLUSTER/curvine.yaml"
    kill -9 "$(serving a)"
    until_ok 20 eval '[ "$(grep -c "does not accept the configuration" a.log)" -ge 2 ]'
    cp good.yaml "$CLUSTER/curvine.yaml"
    [ "$(cat "$CLUSTER/a/file")" = text ]
}

@test "a daemon that hangs is replaced; after too many crashes the mount is dead, and nothing acknowledged is lost" {
    up
    host a -s fuse.crashes_max=1 -s fuse.absence_ms=4s
    echo text >"$CLUSTER/a/file"
    crash a STOP
    [ "$(cat "$CLUSTER/a/file")" = text ]
    mkdir "$CLUSTER/a/own"
    echo 1 >"$CLUSTER/a/own/1"
    frozen=$(pid_of master)
    kill -STOP "$frozen"
    echo 2 >"$CLUSTER/a/own/2"
    kill -9 "$(serving a)"
    until_ok 20 grep 'the mount is dead' a.log
    run ! ls "$CLUSTER/a/"
    has "not connected"
    kill -CONT "$frozen"
    [ "$(c fs cat :/own/2)" = 2 ]
}

@test "in two containers: a daemon that is stopped hands over, and a second one replaces the first" {
    up
    mkdir "$CLUSTER/a"
    hosts+=(a)
    serve() { start "$1" cv-fuse -c "$CLUSTER/curvine.yaml" serve "$CLUSTER/socket" :/ "$CLUSTER/a"; }
    serve first
    start a cv-fuse supervise "$CLUSTER/socket"
    until_ok 20 grep ': ready$' first.log
    mkfifo lines
    start writer dd if=lines of="$CLUSTER/a/file" bs=100
    exec 7<>lines
    echo one >&7
    until_ok 20 test -s "$CLUSTER/a/file"
    stop first
    [ "$stopped" = 0 ]
    serve second
    echo two >&7
    until_ok 20 grep ': ready$' second.log
    serve third
    until_ok 20 grep ': ready$' third.log
    stop second
    [ "$stopped" = 0 ]
    echo three >&7
    until_ok 20 grep -q three "$CLUSTER/a/file"
    exec 7>&-
    sync "$CLUSTER/a/file"
    stop third KILL
    serve fourth
    [ "$(cat "$CLUSTER/a/file")" = $'one\ntwo\nthree' ]
    stop writer KILL
    stop a
    [ "$stopped" = 0 ]
    run ! mountpoint -q "$CLUSTER/a"
}

@test "file handles stay valid when the kernel has forgotten their inodes, and across a restart" {
    needs_root "open_by_handle_at"
    up
    host a
    host b
    in_mount <<'PY'
libc = ctypes.CDLL(None, use_errno=True)
root = os.open(A, os.O_RDONLY)

def handle_of(path):
    handle = ctypes.create_string_buffer((128).to_bytes(4, sys.byteorder), 136)
    assert libc.name_to_handle_at(root, path.encode(), handle, ctypes.byref(ctypes.c_int()), 0) == 0
    return handle

def open_by(handle):
    fd = libc.open_by_handle_at(root, handle, os.O_RDONLY)
    if fd < 0:
        raise OSError(ctypes.get_errno(), "open_by_handle_at")
    return fd

os.makedirs(f"{B}/top/sub/deep")
names = [f"{n:04}" for n in range(2500)]
for name in names:
    os.mknod(f"{B}/top/sub/deep/{name}")
for name in "file", "doomed":
    with open(f"{B}/top/sub/{name}", "w") as f:
        f.write(name)
file, doomed, deep = (handle_of(f"top/sub/{name}") for name in ("file", "doomed", "deep"))

# The notice of a move makes the kernel drop the whole tree.
os.rename(f"{B}/top", f"{B}/moved")
os.unlink(f"{B}/moved/sub/doomed")
restart()
assert os.read(open_by(file), 100) == b"file"
assert fails(errno.ESTALE, open_by, doomed)
assert os.readlink(f"/proc/self/fd/{open_by(deep)}") == f"{A}/moved/sub/deep"

# As an NFS server lists: a new descriptor for each page. Names are deleted meanwhile, and once the daemon knows no cookie.
def page(cookie):
    fd, buffer = open_by(deep), ctypes.create_string_buffer(4096)
    os.lseek(fd, cookie, os.SEEK_SET)
    size = libc.getdents64(fd, buffer, 4096)
    assert size >= 0
    data, found = buffer.raw[:size], []
    os.close(fd)
    while data:
        cookie, size = int.from_bytes(data[8:16], sys.byteorder), int.from_bytes(data[16:18], sys.byteorder)
        found.append(data[19:size].split(b"\0")[0].decode())
        data = data[size:]
    return cookie, found

cookie, seen = 0, []
while True:
    cookie, found = page(cookie)
    if not found:
        break
    seen += found
    if len(seen) - len(found) < 1200 <= len(seen):
        restart()
    elif len(seen) > 1600:
        os.unlink(f"moved/sub/deep/{found[0]}")
assert seen == [".", ".."] + names
PY
}

# bats test_tags=long
@test "without a master, a mount that stops waits once for all its open files" {
    up
    host a -s fuse.deadline_ms=3s
    start holder python3 -uc 'import os, signal, sys
files = [open(f"{sys.argv[1]}/f{n}", "w") for n in range(100)]
os.fsync(files[-1])  # a daemon with unconfirmed names stays until a master has them
print("open")
signal.pause()' "$CLUSTER/a"
    until_ok 30 grep -qx open holder.log
    daemon=$(daemon_of "${started[a]}")
    kill_daemon master
    kill "${started[a]}"
    until_ok 60 test ! -e "/proc/$daemon/exe"
}
