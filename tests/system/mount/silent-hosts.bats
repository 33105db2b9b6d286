#!/usr/bin/env bats
# A host whose lease has ended changes nothing and shows nothing old.
# run-bats: 50 s
load ../lib
load ../own-cluster

export PYTHONPATH=$CV_ROOT/tests/system PYTHONDONTWRITEBYTECODE=1

@test "an overwrite that reaches its worker after the writer's lease has ended changes nothing until the writer is back" {
    up --capacity 256MiB
    host m
    python3 - "$CLUSTER" "$(pid_of worker)" "$(daemon_of "${started[m]}")" <<'EOF'
import os, signal, subprocess, sys, threading
from freeze import freeze
cluster, worker, mount = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
# A child that is started later would flush the file, and wait for the stopped mount.
shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
def ask(command):
    print(f"echo $({command})", file=shell.stdin)
    return shell.stdout.readline().strip()
cat = f"cv --dir {cluster} fs cat :/f | tr -s a-z"
f = os.open(f"{cluster}/m/f", os.O_RDWR | os.O_CREAT)
for letter in b"a", b"b":
    os.pwrite(f, letter * 16384, 0)
    os.fsync(f)
late = threading.Thread(target=os.pwrite, args=(f, b"c" * 16384, 0))
try:
    freeze(worker)
    late.start()
    assert any(ask(f"ss -Hxn src {cluster}/run/worker* | awk '$3 > 0'") for _ in range(2000))
    freeze(mount)
    assert ask(f"cv --dir {cluster} fs chmod 600 :/f && echo waited") == "waited"  # for the end of the lease
    os.kill(worker, signal.SIGCONT)
    assert ask(cat) == "b", "WRONG: the late write has landed"
finally:
    os.kill(worker, signal.SIGCONT)
    os.kill(mount, signal.SIGCONT)
late.join()
os.fsync(f)
assert ask(cat) == "c"
EOF
}

@test "a mount without a lease drops the pages of writable files, and their readers wait; read-only files stay readable" {
    up --capacity 256MiB
    mkdir store
    seq 10000 >store/f
    c mount "file://$PWD/store" :/store
    c fs put store/f :/f
    host m
    python3 - "$CLUSTER/m" "$(pid_of master)" <<'EOF'
import concurrent.futures, os, signal, sys, time
from freeze import freeze
writable, fixed = (os.open(f"{sys.argv[1]}/{name}", os.O_RDONLY) for name in ("f", "store/f"))
assert os.pread(writable, 2, 0) == os.pread(fixed, 2, 0) == b"1\n"
pool, deadline = concurrent.futures.ThreadPoolExecutor(), time.time() + 20
try:
    freeze(sys.argv[2])
    while concurrent.futures.wait([read := pool.submit(os.pread, writable, 2, 0)], timeout=4).done:
        assert read.result() and time.time() < deadline, "it still serves its cache"
        time.sleep(0.1)
    os.posix_fadvise(fixed, 0, 0, os.POSIX_FADV_DONTNEED)
    assert os.pread(fixed, 2, 0) == b"1\n"
finally:
    os.kill(int(sys.argv[2]), signal.SIGCONT)
assert read.result() == b"1\n"
EOF
}

@test "a read that hangs keeps no old pages of another file readable" {
    up --capacity 256MiB
    head -c 100000 /dev/urandom | c fs put - :/large
    echo old | c fs put - :/small
    host a
    host b
    python3 - "$CLUSTER" "$(pid_of worker)" <<'EOF'
import os, pathlib, signal, sys, threading, time
from freeze import freeze
os.chdir(sys.argv[1])
large, small = os.open("a/large", os.O_RDONLY), os.open("a/small", os.O_RDONLY)
assert os.pread(small, 3, 0) == b"old"
reader = threading.Thread(target=os.pread, args=(large, 10, 0))
try:
    freeze(sys.argv[2])
    reader.start()
    stat = pathlib.Path(f"/proc/self/task/{reader.native_id}/stat")
    assert any(time.sleep(0.01) or ") D" in stat.read_text() for _ in range(2000))
    os.truncate("b/large", 200000)
    with open("b/small", "r+") as f:
        f.write("new")
    assert os.pread(small, 3, 0) == b"new", "WRONG: old bytes after a close"
finally:
    os.kill(int(sys.argv[2]), signal.SIGCONT)
EOF
}

@test "a read that hangs keeps no old pages of its own file readable, and brings none" {
    up --capacity 256MiB
    head -c 66M /dev/urandom | c fs put - :/f
    host a
    host b
    python3 - "$CLUSTER" "$(pid_of worker)" <<'EOF'
import concurrent.futures, ctypes, os, pathlib, signal, sys, threading, time
from freeze import freeze
os.chdir(sys.argv[1])
f, far = os.open("a/f", os.O_RDONLY), 65 << 20  # in another block
assert any(os.pread(f, 100, far))
pool = concurrent.futures.ThreadPoolExecutor(1)
stat = pathlib.Path(f"/proc/self/task/{pool.submit(threading.get_native_id).result()}/stat")
try:
    freeze(sys.argv[2])
    pool.submit(os.pread, f, 10, 1 << 20)
    assert any(time.sleep(0.01) or ") D" in stat.read_text() for _ in range(2000))
    os.truncate("b/f", 0)
    once = ctypes.CDLL(None).pread(f, ctypes.create_string_buffer(100), 100, ctypes.c_long(far))  # Python would repeat it after EINTR
    assert once <= 0, "WRONG: old bytes behind a locked page"
finally:
    os.kill(int(sys.argv[2]), signal.SIGCONT)
assert not os.pread(f, 100, 1 << 20), "WRONG: the read that hung has brought old bytes"
EOF
}

# Host b changes a file while these processes of host a are stopped.
reads_new_bytes_after_freeze() { # PID...
    seq 10000 | c fs put - :/f
    host b
    python3 - "$CLUSTER" "$@" <<'EOF'
import concurrent.futures, os, pathlib, signal, sys, threading, time
from freeze import freeze
os.chdir(sys.argv[1])
f = os.open("a/f", os.O_RDONLY)
assert os.pread(f, 3, 0) == b"1\n2"
pool = concurrent.futures.ThreadPoolExecutor(1)
task = pathlib.Path(f"/proc/self/task/{pool.submit(threading.get_native_id).result()}")
try:
    for pid in sys.argv[2:]:
        freeze(pid)
    with open("b/f", "r+") as other:
        other.write("new")
    read = pool.submit(os.pread, f, 3, 0)
    assert any(time.sleep(0.01) or read.done() or (task / "syscall").read_text().split()[1:2] == [hex(f)] for _ in range(2000))
finally:
    for pid in sys.argv[2:]:
        os.kill(int(pid), signal.SIGCONT)
assert read.result() == b"new", "WRONG: old bytes after a close"
EOF
}

@test "the supervisor drops the pages of a silent daemon before another host's change returns" {
    up --capacity 256MiB
    host a
    reads_new_bytes_after_freeze "$(daemon_of "${started[a]}")"
}

@test "with fuse.direct_io, a mount that was frozen with its supervisor reads no old bytes" {
    up --capacity 256MiB
    host a -s fuse.direct_io=true
    reads_new_bytes_after_freeze "$(daemon_of "${started[a]}")" "${started[a]}"
    "$CV_TOOLS/cv-fsx" -n 300 "$CLUSTER/a/fsx"
    [ "$(id -u)" = 0 ] || return 0
    install -m 6777 /dev/null "$CLUSTER/a/program"
    setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 "$CLUSTER/a/program"
    setpriv --reuid 65534 --regid 65534 --clear-groups echo changed 1<>"$CLUSTER/a/program"
    [ "$(stat -c %a "$CLUSTER/a/program")" = 777 ]
    run ! getfattr -n security.capability "$CLUSTER/a/program"
}

@test "a reader gets no error while a truncation of its own host waits for a silent mount" {
    up --capacity 256MiB
    head -c 1M /dev/urandom | c fs put - :/f
    host a
    host b
    python3 - "$CLUSTER" "$(daemon_of "${started[b]}")" <<'EOF'
import concurrent.futures, os, signal, sys
from freeze import freeze
os.chdir(sys.argv[1])
f, silent = os.open("a/f", os.O_RDONLY), os.open("b/f", os.O_RDONLY)
old = os.pread(f, 4096, 0)
try:
    freeze(sys.argv[2])
    truncation = concurrent.futures.ThreadPoolExecutor().submit(os.open, "a/f", os.O_WRONLY | os.O_TRUNC)
    while concurrent.futures.wait([truncation], timeout=0.02).not_done:
        os.posix_fadvise(f, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(f, 4096, 0) in (old, b"")
finally:
    os.kill(int(sys.argv[2]), signal.SIGCONT)
truncation.result()
EOF
}

@test "a signal does not double an append that waits for its commit" {
    up --capacity 256MiB
    host a
    host b
    python3 - "$CLUSTER" "$(pid_of master)" <<'EOF'
import os, signal, sys, threading
from freeze import freeze
os.chdir(sys.argv[1])
ours, theirs = (os.open(f"{host}/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND) for host in "ab")
for f in theirs, ours, ours:
    os.write(f, b"-")
signal.signal(signal.SIGINT, lambda *_: None)
threading.Timer(2, os.kill, (int(sys.argv[2]), signal.SIGCONT)).start()  # a signal ends other requests after 1 s
freeze(sys.argv[2])
threading.Timer(0.1, signal.pthread_kill, (threading.get_ident(), signal.SIGINT)).start()
os.write(ours, b"once")
os.close(ours)
assert (found := open("b/log").read()) == "---once", f"WRONG: {found}"
EOF
}

# The supervisor of the mount "a" then waits in the kernel for a mkdir, which waits for a silent mount.
make_relay_wait() { # [TIMEOUT of the kernel's caches]
    long_leases
    up
    c fs mkdir :/locked :/free
    for dir in locked free; do echo old | c fs put - ":/$dir/f"; done
    host a -s fuse.entry_timeout_ms="${1:-60s}" -s fuse.attr_timeout_ms="${1:-60s}"
    host silent
    stat "$CLUSTER"/a/{locked,free}/f "$CLUSTER/silent/locked/f"
    signal_mount STOP "${started[silent]}"
    mkdir "$CLUSTER/a/locked/new" 3>&- &
    waiting=($!)
    until_ok 10 c fs stat :/locked/new
    c --timeout 60s fs rm :/locked/f 3>&- &
    waiting+=($!)
    until_ok 10 grep -qF '(relay) D' /proc/"${started[a]}"/task/*/stat
}

relays() { cat /proc/"${started[a]}"/task/*/stat | grep -cF '(relay)'; }

@test "a daemon that is killed while the kernel makes its supervisor wait for a directory does not hang" {
    make_relay_wait 10s # the removal waits that long after the kill
    local daemon=$(daemon_of "${started[a]}") before=$(relays)
    kill -9 "$daemon"
    until_ok 10 gone "$daemon"
    signal_mount CONT "${started[silent]}"
    wait "${waiting[@]}"
    mkdir "$CLUSTER/a/locked/served-again"
    until_ok 10 eval '[ "$(relays)" = "$before" ]'
}

@test "a supervisor that is killed while the kernel makes it wait for a directory does not hang" {
    make_relay_wait
    kill -9 "${started[a]}"
    signal_mount CONT "${started[silent]}"
    for pid in "${started[a]}" "${waiting[@]}"; do until_ok 40 gone "$pid"; done
    unset 'started[a]'
}

@test "a directory that waits for a silent host keeps no removed name of another directory visible" {
    make_relay_wait
    c --timeout 60s fs mv :/free/f :/free/moved 3>&- &
    waiting+=($!)
    until_ok 10 c fs stat :/free/moved
    run until_ok 3 test ! -e "$CLUSTER/a/free/f"
    signal_mount CONT "${started[silent]}"
    wait "${waiting[@]}"
    [ "$status" = 0 ]
}

# The stopped supervisor stands for a busy processor: it passes invalidations of names to the kernel.
@test "a mount that is changing one directory does not write to files that have lost their names in another" {
    long_leases
    up
    c fs mkdir :/locked :/free
    host a
    host silent
    stat "$CLUSTER/silent/locked"
    signal_mount STOP "${started[silent]}"
    mkdir "$CLUSTER/a/locked/new" 3>&- &
    waiting=($!)
    until_ok 10 c fs stat :/locked/new
    echo old | c fs put - :/free/f
    kill -STOP "${started[a]}"
    stat "$CLUSTER/a/free/f"
    c fs mv :/free/f :/free/moved
    echo new >"$CLUSTER/a/free/f"
    kill -CONT "${started[a]}"
    signal_mount CONT "${started[silent]}"
    wait "${waiting[@]}"
    [ "$(c fs cat :/free/moved :/free/f)" = $'old\nnew' ]
}
