#!/usr/bin/env bats
# File locks between two mounts: the cases of tests/system/posix, and what failures do to locks.
# run-bats: 45 s
load ../lib
load ../own-cluster

# hold NAME FILE: a process that locks the file. After SIGUSR1 it tries to write, unlocks, and writes again.
hold() {
    start "$1" python3 -uc '
import fcntl, os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
fcntl.lockf(fd, fcntl.LOCK_EX)
print("holds")
signal.sigwait([signal.SIGUSR1])
try:
    os.write(fd, b"x")
except OSError as e:
    print(e)
fcntl.lockf(fd, fcntl.LOCK_UN)
os.write(fd, b"x")' "$CLUSTER/$2"
}

locks_are() {
    [ "$(c fs locks :/f --json | jq -r 'map("\(.state) \(.pid)") | join(", ")')" = "$1" ]
}

holder_and_waiter() {
    host a
    host b
    hold holder a/f
    until_ok 20 grep -q holds holder.log
    hold waiter b/f
    until_ok 20 locks_are "holds ${started[holder]}, waits ${started[waiter]}"
}

@test "locks between two mounts behave as those of the local disk" {
    "$CV_ROOT/tests/system/posix/run" . locks.
    up
    host a
    host b
    "$CV_ROOT/tests/system/posix/run" --other "$CLUSTER/b" "$CLUSTER/a" locks.
    host alone -s fuse.local_locks=true
    run -1 flock "$CLUSTER/a/f" flock -n "$CLUSTER/b/f" true
    flock "$CLUSTER/a/f" flock -n "$CLUSTER/alone/f" true
}

@test "closing a file without locks costs no request" {
    printf '5.16\n%s\n' "$(uname -r)" | sort -CV || skip "this kernel sends FLUSH for every close"
    local port=$(free_port)
    up
    host a -s fuse.http_port="$port"
    c fs touch :/plain :/locked
    requests() { metric_at "$port" 'curvine_fuse_op_seconds_count{op="'{flush,setlk}'"}'; }
    cat "$CLUSTER/a/plain"
    [ "$(requests)" = 0 ]
    flock -n "$CLUSTER/a/locked" cat "$CLUSTER/a/plain" "$CLUSTER/a/plain"
    until_ok 10 eval '[ "$(requests)" = 1 ]'
}

@test "a new leader learns who holds and who waits, and grants nothing before" {
    up --masters 3
    holder_and_waiter
    local node suffix
    node=$(answer_of 20 leading_master)
    suffix=$([ "$node" = 1 ] || echo "-$node")
    signal_mount STOP "${started[a]}"
    kill -9 "$(pid_of "journal$suffix")" "$(pid_of "master$suffix")"
    until_ok 20 eval 'c fs locks :/f 2>&1 | grep "time out: 1"'
    signal_mount CONT "${started[a]}"
    until_ok 20 locks_are "holds ${started[holder]}, waits ${started[waiter]}"
    stop holder USR1
    [ "$stopped $(cat holder.log)" = "0 holds" ]
    until_ok 20 grep -q holds waiter.log

    # A mount that ends releases its locks, and ends its waits.
    hold second b/f
    until_ok 20 locks_are "holds ${started[waiter]}, waits ${started[second]}"
    stop b
    [ "$stopped" = 0 ]
    until_ok 20 locks_are ""
}

@test "the locks of a silent host end with its session, and it writes no more under them" {
    up
    set_master session_timeout_ms 5s
    holder_and_waiter
    signal_mount STOP "${started[a]}"
    until_ok 30 grep -q holds waiter.log
    signal_mount CONT "${started[a]}"
    until_ok 20 grep -q "process ${started[holder]} lost its lock" a.log
    until_ok 20 mkdir "$CLUSTER/a/has-a-session"
    stop holder USR1
    grep "Input/output error" holder.log
    [ "$stopped" = 0 ]
    locks_are "holds ${started[waiter]}"
}

@test "a closed file is unlocked for all mounts, and a duplicate keeps its lock" {
    up
    host a
    host b
    env -C "$CLUSTER" python3 - <<'END'
import fcntl, os, struct

def flock(fd):
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)

def ofd(fd):
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))

def is_free(path, lock):
    with open(path, "a") as file:
        try:
            lock(file)
        except BlockingIOError:
            return False
    return True

for lock in flock, ofd:
    with open("a/held", "a") as file:
        lock(file)
        duplicate = os.dup(file.fileno())
    assert not any(is_free(f"{mount}/held", lock) for mount in "abbbb")
    for turn in range(100):
        with open("b/f", "a") as second:
            assert is_free("a/f", lock) and is_free("a/f", lock), turn
            lock(second)
    os.close(duplicate)
END
}

@test "a closed file is unlocked even if the holder's mount learns of the close only after the next request" {
    printf '5.16\n%s\n' "$(uname -r)" | sort -CV || skip "this kernel sends FLUSH for every close"
    local fd
    up
    host a
    host b
    c fs touch :/f
    exec {fd}<"$CLUSTER/a/f"
    flock -n "$fd"
    signal_mount STOP "${started[a]}"
    exec {fd}<&-
    start next flock -n "$CLUSTER/b/f" echo locked
    sleep 1 # the length of the fault
    signal_mount CONT "${started[a]}"
    until_ok 10 grep -q locked next.log
}

@test "an SQLite database in WAL mode belongs to one host at a time, and other locks of that byte stay shared" {
    up
    host a
    host b
    cat >client.py <<'END'
import fcntl, os, sqlite3, sys
for line in sys.stdin:
    try:
        if line == "open\n":
            db = sqlite3.connect("db", isolation_level=None, timeout=30)
        elif line == "close\n":
            db.close()
        elif line == "lock\n":
            fcntl.lockf(os.open("plain", os.O_RDWR | os.O_CREAT), fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 128)
        else:
            db.execute(line).fetchall()
        print("ok", flush=True)
    except (sqlite3.Error, OSError) as error:
        print(error, flush=True)
END
    python3 - "$CLUSTER" <<'END'
import os, sqlite3, subprocess, sys
def client(host):
    return subprocess.Popen([sys.executable, os.path.abspath("client.py")], cwd=f"{sys.argv[1]}/{host}",
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
def send(to, line): print(line, file=to.stdin)
def succeeds(to): assert (answer := to.stdout.readline()) == "ok\n", answer
def do(to, *lines):
    for line in lines:
        send(to, line)
        succeeds(to)
first, second, far = client("a"), client("a"), client("b")
do(first, "lock", "open", "pragma journal_mode=wal", "create table t(n)", "insert into t values(1)")
do(second, "open", "insert into t values(2)")
do(far, "lock", "open")
send(far, "insert into t values(3)")
assert (answer := far.stdout.readline()) == "disk I/O error\n", f"WRONG: {answer}"
do(first, "insert into t values(4)", "close")
do(second, "close")
do(far, "insert into t values(3)")
do(far, "close")
assert sqlite3.connect(f"{sys.argv[1]}/a/db").execute("select count(*), sum(n) from t").fetchall() == [(4, 10)]
END
    grep -q "WAL mode" b.log
}
