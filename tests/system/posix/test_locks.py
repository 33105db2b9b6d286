"""flock(2), and the locks of fcntl(2). A call that succeeds returns None."""
import errno
import mmap
import multiprocessing.connection
import os
import random
import signal
import sqlite3
import struct
import threading
import time
from fcntl import (F_GETLK, F_OFD_SETLK, F_RDLCK, F_SETLK, F_SETLKW, F_UNLCK, F_WRLCK, LOCK_EX, LOCK_NB, LOCK_SH, LOCK_UN, fcntl,
                   flock)

import kit
from kit import Party, call, case, fails, fork, join, make, outcome, read, same, until

FLOCK = "hhqqi4x"


def lock(fd, kind, start=0, length=0, command=F_SETLK):
    fcntl(fd, command, struct.pack(FLOCK, kind, os.SEEK_SET, start, length, 0))


def wait(fd, kind, start=0, length=0):
    lock(fd, kind, start, length, F_SETLKW)


def in_the_way(fd, kind, start=0, length=0):
    kind, _, start, length, _ = struct.unpack(FLOCK, fcntl(fd, F_GETLK, struct.pack(FLOCK, kind, os.SEEK_SET, start, length, 0)))
    return None if kind == F_UNLCK else (kind, start, length)


def two(content=b""):
    make("f", content)
    return os.open("f", os.O_RDWR), Party("f")


@case
def readers_share_and_writers_exclude():
    fd, other = two()
    lock(fd, F_RDLCK, 0, 10)
    same(other(lock, F_RDLCK, 5, 10), None)
    same(other(lock, F_WRLCK, 9, 1), "EAGAIN")
    same(other(lock, F_WRLCK, 10, 0), None)
    fails("EAGAIN", lock, fd, F_RDLCK, 2**63 - 1, 1)
    fails("EAGAIN", lock, fd, F_WRLCK, 0, 10)
    same(other(in_the_way, F_WRLCK), (F_RDLCK, 0, 10))
    same(in_the_way(fd, F_RDLCK), (F_WRLCK, 10, 0))


@case
def ranges_split_and_merge_as_in_a_model():
    fd, other = two()
    parties, held, rnd = [lambda f, *a: outcome(f, fd, *a), other], [[F_UNLCK] * 12, [F_UNLCK] * 12], random.Random(1)
    for _ in range(300):
        who, kind, start = rnd.randrange(2), rnd.choice([F_RDLCK, F_WRLCK, F_UNLCK]), rnd.randrange(8)
        end = start + rnd.randint(1, 4)
        refused = kind != F_UNLCK and any(k != F_UNLCK and F_WRLCK in (k, kind) for k in held[1 - who][start:end])
        same(parties[who](lock, kind, start, end - start), "EAGAIN" if refused else None)
        if not refused:
            held[who][start:end] = [kind] * (end - start)
    other(lock, F_UNLCK)
    lock(fd, F_UNLCK)
    for start in (0, 20, 10):
        lock(fd, F_WRLCK, start, 10)
    same(other(in_the_way, F_RDLCK, 15, 1), (F_WRLCK, 0, 30))


@case
def wrong_requests_are_refused():
    make("f")
    fails("EBADF", lock, os.open("f", os.O_RDONLY), F_WRLCK)
    fd = os.open("f", os.O_WRONLY)
    fails("EBADF", lock, fd, F_RDLCK)
    fails("EINVAL", lock, fd, F_WRLCK, -1, 1)
    fails("EOVERFLOW", lock, fd, F_WRLCK, 2**63 - 1, 2)
    fails("EINVAL", flock, fd, LOCK_SH | LOCK_EX)


@case
def closing_any_descriptor_ends_the_locks_of_the_process():
    fd, other = two()
    for flags in (os.O_RDONLY, os.O_WRONLY):
        lock(fd, F_WRLCK)
        same(join(fork(lambda: fails("EAGAIN", lock, fd, F_WRLCK))), 0)
        same(other(lock, F_RDLCK), "EAGAIN")
        os.close(os.open("f", flags))
        same(other(in_the_way, F_WRLCK), None)


@case
def flock_and_ofd_locks_belong_to_the_open_file():
    make("f")
    other = Party("f")
    for function, *args in ((flock, LOCK_EX | LOCK_NB), (lock, F_WRLCK, 0, 0, F_OFD_SETLK)):
        fd, second = os.open("f", os.O_RDWR), os.open("f", os.O_RDWR)
        function(fd, *args)  # the second time, the other holds a lock of the first kind
        fails("EAGAIN", function, second, *args)
        copy = os.dup(fd)
        os.close(second)
        os.close(fd)
        same(other(function, *args), "EAGAIN")
        os.close(copy)
        until(lambda: other(function, *args) is None)


@case
def flock_gives_up_a_shared_lock_to_convert_it():
    fd, other = two()
    flock(fd, LOCK_SH)
    same(other(flock, LOCK_SH), None)
    other.start(flock, LOCK_EX)
    assert other.waits()
    until(lambda: outcome(flock, fd, LOCK_EX | LOCK_NB) is None or not other.waits())
    flock(fd, LOCK_UN)
    same(other.result(), None)
    same(other(flock, LOCK_SH), None)
    flock(fd, LOCK_SH | LOCK_NB)


@case
def a_waiter_goes_on_after_a_downgrade_or_a_death():
    make("f")
    fd, other = os.open("f", os.O_RDWR), Party("f", os.O_RDONLY)
    lock(fd, F_WRLCK)
    other.start(wait, F_RDLCK)
    assert other.waits()
    lock(fd, F_RDLCK)
    same(other.result(), None)
    other.kill()
    wait(fd, F_WRLCK)


def wait_with_alarm(fd):
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
    try:
        call("flock", fd, LOCK_EX)
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


@case
def a_signal_ends_the_wait_and_leaves_nothing():
    fd, other = two()
    flock(fd, LOCK_EX)
    same(other(wait_with_alarm), "EINTR")
    doomed = Party("f")
    doomed.start(flock, LOCK_EX)
    assert doomed.waits()
    doomed.kill()
    flock(fd, LOCK_UN)
    flock(fd, LOCK_EX)


@case
def one_in_a_circle_of_waiters_gets_edeadlk():
    make("f")
    ring = [Party("f"), Party(os.path.abspath("f")), Party("f")]
    for i, party in enumerate(ring):
        same(party(lock, F_WRLCK, i, 1), None)
    for i, party in enumerate(ring):
        party.start(wait, F_WRLCK, (i + 1) % 3, 1)
    for expected in (errno.errorcode[errno.EDEADLK], None, None):
        ready = multiprocessing.connection.wait([p.pipe for p in ring], kit.PATIENCE)
        party, = (p for p in ring if p.pipe in ready)
        same(party.result(), expected)
        party(lock, F_UNLCK)


@case
def hundreds_of_waiters_do_not_keep_the_holder_from_working():
    make("f")
    holder, *others = (os.open("f", os.O_RDWR) for _ in range(301))
    flock(holder, LOCK_EX)
    served = []
    threads = [threading.Thread(target=lambda fd=fd: served.append((flock(fd, LOCK_EX), flock(fd, LOCK_UN)))) for fd in others]
    for t in threads:
        t.start()
    make("g", b"work")
    same(served, [])
    flock(holder, LOCK_UN)
    for t in threads:
        t.join()
    same(len(served), 300)


def count_and_grow(fd):
    wait(fd, F_WRLCK)
    count = int(os.pread(fd, 8, 0)) + 1
    os.pwrite(fd, b"%8d" % count, 0)
    if count % 3 == 0:
        os.pwrite(fd, b"%1000d" % count, os.fstat(fd).st_size)
    lock(fd, F_UNLCK)
    return count


@case
def a_lock_shows_what_the_holder_before_wrote():
    fd, other = two(b"%8d" % 0)
    mapped = mmap.mmap(fd, 8, prot=mmap.PROT_READ)
    for turn in range(0, 30, 2):
        same((count_and_grow(fd), other(count_and_grow)), (turn + 1, turn + 2))
        wait(fd, F_RDLCK)
        same(int(mapped[:8]), turn + 2)
    same([int(n) for n in read("f").split()], [30, *range(3, 31, 3)])


def insert(path, journal):
    db = sqlite3.connect(path, timeout=kit.PATIENCE, isolation_level=None)
    db.execute(f"pragma journal_mode={journal}")
    for _ in range(15):
        db.execute("begin immediate")
        db.execute("insert into t select count(*), randomblob(1500) from t")
        db.execute("commit")
        time.sleep(0.01)  # SQLite polls for locks: let the others in


@case
def sqlite_takes_writers_on_both_sides():
    for journal in ("delete", "truncate"):
        db = sqlite3.connect(journal, isolation_level=None)
        db.execute("create table t(n unique, filling)")
        db.close()
        writers = [fork(lambda: insert(os.path.join(d, journal), journal)) for d in (".", kit.other_dir, kit.other_dir)]
        same([join(pid) for pid in writers], [0, 0, 0])
        db = sqlite3.connect(journal)
        same(db.execute("select count(*), max(n) from t").fetchall(), [(45, 44)])
        same(db.execute("pragma integrity_check").fetchall(), [("ok",)])
