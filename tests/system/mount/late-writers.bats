#!/usr/bin/env bats
# A host with uncommitted appends is silent, and returns after another host has changed the files.
# run-bats: 60 s
load ../lib
load ../own-cluster

export PYTHONPATH=$CV_ROOT/tests/system PYTHONDONTWRITEBYTECODE=1

# The master restarts before or after the other host's changes, ends the session, or does both. If the journal restarts too, a new term
# begins. The master then accepts the old handles, so the mount does not open its files again.
returns_late() { # never|before|after|evicted|evicted-after [journal]
    up --capacity 1GiB
    host a
    session=$(c node evict -n "$(hostname)" --json | jq -er '.[] | select(.mount_point) | .session')
    host b
    python3 - "$CLUSTER" "$(daemon_of "${started[a]}")" "$(pid_of master) ${2:+$(pid_of "$2")}" "$session" "$1" 3>&- <<'END'
import contextlib, itertools, os, pathlib, signal, subprocess, sys
from freeze import freeze
cluster, mount, daemons, session, when = sys.argv[1:]
os.chdir(cluster)
# A child that is started later would flush the files, and wait for the stopped mount.
shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE)

def run(command):
    shell.communicate(command.encode())
    assert shell.returncode == 0

restart = f"kill -9 {daemons}; for p in {daemons}; do tail -s 0.01 --pid $p -f /dev/null; done; cv --dir {cluster} local up"  # starts only the killed ones
evict = f"cv --dir {cluster} node evict {session}"
changes = [("rb", 0), ("ab", 20), ("ab", 20000), ("wb", 0), ("wb", 100), ("wb", 10000), ("r+b", 20)]
cases = list(itertools.product([0, 100, 10000], [10, 10000], changes, [0, 5000], [".", "own"]))
names = [f"{case[-1]}/{n}" for n, case in enumerate(cases)]
os.mkdir("a/own")
files, theirs, wrong = [open(f"a/{names[n]}", "ab", buffering=0) for n in range(len(cases))], [], []
for f, (synced, *_) in zip(files, cases):
    f.write(b"s" * synced)
    os.fsync(f)
os.listdir("b/own")  # a gives the directory back
for f, (_, unsynced, *_) in zip(files, cases):
    f.write(b"u" * unsynced)
try:
    freeze(mount)
    if when == "before":
        run(restart)
    for n, (_, _, (mode, size), *_) in enumerate(cases):
        with open(f"b/{names[n]}", mode, buffering=0) as f:
            before = os.fstat(f.fileno())
            assert not size or f.write(b"B" * size)
            if mode == "r+b":
                os.utime(f.fileno(), ns=(before.st_atime_ns, before.st_mtime_ns))
            os.fsync(f)
        theirs.append(pathlib.Path(f"b/{names[n]}").read_bytes())
    if command := {"after": restart, "evicted": evict, "evicted-after": f"set -e; {evict}; {restart}"}.get(when):
        run(command)
finally:
    os.kill(int(mount), signal.SIGCONT)
for n, (_, unsynced, (mode, _), later, _) in enumerate(cases):
    is_saved = False
    with contextlib.suppress(OSError), files[n]:
        files[n].write(b"u" * later)
        os.fsync(files[n])
        is_saved = True
    content = pathlib.Path(f"b/{names[n]}").read_bytes()
    is_lost = content.count(b"u") != unsynced + later and mode in ("rb", "ab") and is_saved
    if content != theirs[n].ljust(len(content), b"u") or is_lost or (mode == "rb" and "evicted" not in when and not is_saved):
        wrong.append((cases[n], is_saved, [(chr(byte), len(list(run))) for byte, run in itertools.groupby(content)]))
    elif pathlib.Path(f"a/{names[n]}").read_bytes() != content:
        wrong.append((cases[n], "the hosts disagree"))
assert not wrong, "WRONG:\n" + "\n".join(map(str, wrong))
END
}

@test "a late writer destroys nothing that another host has synced" { returns_late never; }
@test "a late writer destroys nothing if a new leader never knew it" { returns_late before; }
@test "a late writer destroys nothing if a new leader does not know that it has lost its write lease" { returns_late after; }
@test "a late writer destroys nothing if its session has ended" { returns_late evicted; }
@test "a late writer destroys nothing if the leader of a new term never knew it" { returns_late before journal; }
@test "a late writer destroys nothing if the leader of a new term notifies it that its session has ended" { returns_late evicted-after journal; }

@test "a write that waited for the layout while the leader changed requests the write lease" {
    up --capacity 1GiB
    host a
    host b
    python3 - "$CLUSTER" "$(daemon_of "${started[a]}")" "$(pid_of master)" 3>&- <<'END'
import concurrent.futures, os, pathlib, signal, subprocess, sys, threading, time
from freeze import freeze
cluster, mount, master = sys.argv[1:]
os.chdir(cluster)
shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE)
writer = concurrent.futures.ThreadPoolExecutor(1)
call = pathlib.Path(f"/proc/self/task/{writer.submit(threading.get_native_id).result()}/syscall")
ours, other = open("a/log", "ab", buffering=0), open("a/other", "ab", buffering=0)
ours.write(b"s")
open("a/log", "rb").close()  # beside uncommitted writes, this expires the layout
os.fsync(ours)
other.write(b"1")
try:
    freeze(master)
    write = writer.submit(ours.write, b"a")
    deadline = time.monotonic() + 20
    while call.read_text().split()[1:2] != [hex(ours.fileno())]:
        assert not write.done() and time.monotonic() < deadline, "the write does not wait"
        time.sleep(0.001)
    other.write(b"2")  # the mount responds by itself, after it has seen the first write
    freeze(mount)
    shell.communicate(f"kill -9 {master}; tail -s 0.01 --pid {master} -f /dev/null; cv --dir {cluster} local up".encode())  # only the master starts
    assert shell.returncode == 0
    theirs = open("b/log", "ab", buffering=0)
    theirs.write(b"B")
    os.fsync(theirs)
    theirs.write(b"B")
finally:
    os.kill(int(mount), signal.SIGCONT)
write.result()
os.fsync(ours)
os.fsync(theirs)
for host in "ab":
    content = pathlib.Path(f"{host}/log").read_bytes()
    assert content == b"sBBa", f"WRONG: {host} reads {content}"
END
}

@test "a sole writer that sets the mtime keeps its writes, although the leader died before it confirmed a commit" {
    up --capacity 1GiB
    host a
    python3 - "$CLUSTER" "$(pid_of journal)" "$(pid_of master)" 3>&- <<'END'
import concurrent.futures, os, pathlib, signal, subprocess, sys, threading, time
from freeze import freeze
cluster, journal, master = sys.argv[1:]
os.chdir(cluster)
shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)

def wait_until(condition):
    deadline = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.001)

def succeeds(command):
    print(f"({command}) >/dev/null; echo $?", file=shell.stdin)
    return shell.stdout.readline() == "0\n"

setter = concurrent.futures.ThreadPoolExecutor(1)
call = pathlib.Path(f"/proc/self/task/{setter.submit(threading.get_native_id).result()}/syscall")
log = open("a/log", "ab", buffering=0)
log.write(b"s")
os.fsync(log)
noise = os.urandom(3000)
try:
    freeze(journal)
    log.write(noise)
    wait_until(lambda: succeeds(f"ss -Hxnp | awk '$3 > 3000' | grep pid={journal},"))  # the commit of the next tick
    log.write(b"e")
    assert succeeds(f"kill -9 {master}; tail -s 0.01 --pid {master} -f /dev/null")
finally:
    os.kill(int(journal), signal.SIGCONT)
times = setter.submit(os.utime, log.fileno(), ns=(5, 5))
wait_until(lambda: times.done() or call.read_text().split()[1:2] == [hex(log.fileno())])
assert succeeds(f"cv --dir {cluster} local up")  # only the master starts
times.result()
os.fsync(log)
assert pathlib.Path("a/log").read_bytes() == b"s" + noise + b"e"
END
}

@test "a child that inherits the descriptor does not take the error of lost writes with it" {
    up --capacity 1GiB
    host a
    session=$(c node evict -n "$(hostname)" --json | jq -er '.[] | select(.mount_point) | .session')
    python3 - "$CLUSTER" "$(daemon_of "${started[a]}")" "$session" 3>&- <<'END'
import os, pathlib, signal, subprocess, sys
from freeze import freeze
cluster, mount, session = sys.argv[1:]
os.chdir(cluster)
shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE)
log = open("a/log", "ab", buffering=0)
log.write(b"s" * 10000)
os.fsync(log)
log.write(b"u" * 10000)
try:
    freeze(mount)
    shell.communicate(f"cv --dir {cluster} node evict {session}".encode())
    assert shell.returncode == 0
finally:
    os.kill(int(mount), signal.SIGCONT)
subprocess.run(["true"], check=True)
try:
    os.fsync(log)
except OSError:
    sys.exit()
assert pathlib.Path("a/log").read_bytes().count(b"u") == 10000, "WRONG: fsync succeeded, and the writes are lost"
END
}

# Nobody else writes. Some files have several descriptors, no name, or an own directory.
outlives() { # [journal]
    up --capacity 1GiB
    host a
    python3 - "$CLUSTER" "$(daemon_of "${started[a]}")" "$(pid_of master) ${1:+$(pid_of "$1")}" 3>&- <<'END'
import itertools, os, signal, subprocess, sys
from freeze import freeze
cluster, mount, daemons = sys.argv[1:]
os.chdir(cluster)
shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE)
restart = f"kill -9 {daemons}; for p in {daemons}; do tail -s 0.01 --pid $p -f /dev/null; done; cv --dir {cluster} local up"  # starts only the killed ones
os.mkdir("a/own")
cases = list(itertools.product([10, 10000], [1, 3], [False, True], [".", "own"], range(3)))
files = []
for n, (size, count, is_unlinked, directory, _) in enumerate(cases):
    name = f"a/{directory}/{n}"
    files.append(([open(name, "ab", buffering=0) for _ in range(count)], open(name, "rb", buffering=0)))
    if is_unlinked:
        os.unlink(name)
for (size, *_), (writers, _) in zip(cases, files):
    for f in writers:
        f.write(b"u" * size)
try:
    freeze(mount)
    shell.communicate(restart.encode())
    assert shell.returncode == 0
finally:
    os.kill(int(mount), signal.SIGCONT)
for case, (writers, reader) in zip(cases, files):
    for f in writers:
        f.write(b"u" * case[0])
        os.fsync(f)
        f.close()
    assert reader.read() == b"u" * (2 * case[0] * case[1]), f"WRONG: {case}"
END
}

@test "a sole host keeps its uncommitted writes when the master restarts" { outlives; }
@test "a sole host keeps its uncommitted writes when a new term begins" { outlives journal; }
