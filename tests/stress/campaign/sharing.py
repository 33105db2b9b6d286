"""Hosts share locks, logs and names. Each answer is checked against what was acknowledged before.

    python3 -m campaign.sharing MOUNTS SEED FAULT...     one round for each fault, such as crash-mount or none

In each round one mount makes a new directory, and one process on each mount works there:

    registers  each host overwrites one file and replaces another by rename; a read gives nothing older than was acknowledged
    counter    all raise it under a lock; each finds what the last one left
    log        all append; each acknowledged record is there once, after those acknowledged before it began
    claims     all create the same names with O_EXCL; one wins each
    history    each changes a tree of its own; an orphaned mount leaves all its changes,
               a crashed one a prefix with all that it synced
"""
from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import itertools
import json
import multiprocessing
import os
import pathlib
import random
import signal
import sys
import time
from typing import Any, Iterator

from .cluster import HERE, WORKERS, Cluster, until
from .faults import Faults

STEPS = int(os.environ.get("STEPS", 30))  # of each host, before the fault and after it
PATIENCE_S = 180
FAULT_S = 4.5  # longer than a lease
forking = multiprocessing.get_context("fork")


class Progress(ctypes.Structure):
    """A rising number, in memory that all processes share."""
    _fields_ = [("begun", ctypes.c_long), ("acknowledged", ctypes.c_long), ("synced", ctypes.c_long)]

    @contextlib.contextmanager
    def next(self) -> Iterator[int]:
        self.begun += 1
        yield self.begun
        self.acknowledged = self.begun


class Host(ctypes.Structure):
    _fields_ = [("overwritten", Progress), ("renamed", Progress), ("appended", Progress), ("history", Progress),
                ("steps", ctypes.c_long), ("struck", ctypes.c_bool)]


@contextlib.contextmanager
def opened(path: str | pathlib.Path, flags: int) -> Iterator[int]:
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        os.close(fd)


class History:
    """The changes of one tree. The seed decides them, so the checker can go through them again."""

    def __init__(self, seed: str) -> None:
        self.random, self.numbers = random.Random(seed), itertools.count()
        self.directories = ["."]
        self.files: dict[str, bytes] = {}
        self.synced: set[bytes] = set()  # contents

    def next(self) -> tuple[str, str, str]:
        rnd = self.random
        new = f"{rnd.choice(self.directories)}/n{next(self.numbers)}"
        old, other = rnd.sample(sorted(self.files), 2) if len(self.files) > 1 else ("", "")
        what = rnd.choices(["create", "mkdir", "rename", "unlink", "fsync"], [10, 2, 5, 3, 1])[0] if old else "create"
        if what == "create":
            self.files[new] = rnd.randbytes(rnd.choice([20, 3000, 20000]))
        elif what == "mkdir":
            self.directories.append(new)
        elif what == "rename":
            new = rnd.choice([new, other])
            self.files[new] = self.files.pop(old)
        elif what == "unlink":
            del self.files[old]
        return what, old, new

    def change(self, top: pathlib.Path) -> bool:
        """Makes the next change. Returns whether it was a sync."""
        what, old, new = self.next()
        if what == "create":
            (top / new).write_bytes(self.files[new])
        elif what == "mkdir":
            (top / new).mkdir()
        elif what == "rename":
            (top / old).rename(top / new)
        elif what == "unlink":
            (top / old).unlink()
        else:
            with opened(top / old, os.O_RDONLY) as fd:  # opening it to write would end an own directory
                os.fsync(fd)
        return what == "fsync"

    def check(self, top: pathlib.Path, progress: Progress, crashed: bool) -> None:
        found: dict[str, Any] = {f"./{path.relative_to(top)}": None if path.is_dir() else path.read_bytes()
                                 for path in top.rglob("*")}

        def is_right(path: str, content: bytes) -> bool:
            may_be_short = content not in self.synced if crashed else count > progress.acknowledged and path == new
            return content.startswith(found[path]) if may_be_short else bool(content == found[path])

        least, new = progress.synced if crashed else progress.acknowledged, ""
        for count in range(progress.begun + 1):
            if count >= least and {".", *found} == {*self.directories, *self.files}:
                if all(itertools.starmap(is_right, self.files.items())):
                    return
            what, old, new = self.next()
            if what == "fsync" and count < progress.synced:
                self.synced.add(self.files[old])
        raise AssertionError(f"{top} is not as it was after any of its changes {least} to {progress.begun}")


class Worker:
    """One process on one mount."""

    def __init__(self, round_: Round, number: int) -> None:
        self.round, self.number, self.me = round_, number, round_.hosts[number]
        self.random, self.history = random.Random(f"{round_.name} steps {number}"), round_.history(number)
        self.claims = itertools.count()

    def store(self, fd: int, data: bytes, offset: int | None = None) -> None:
        assert (os.write(fd, data) if offset is None else os.pwrite(fd, data, offset)) == len(data)
        if self.random.random() < 0.3:
            os.fsync(fd)

    def note(self, *event: object) -> None:
        os.write(self.round.events, json.dumps(event).encode() + b"\n")

    def overwrite(self) -> None:
        with self.me.overwritten.next() as value, opened(f"overwritten{self.number}", os.O_WRONLY | os.O_CREAT) as fd:
            self.store(fd, value.to_bytes(8, "big"), self.round.offset)

    def rename(self) -> None:
        with self.me.renamed.next() as value:
            with opened(f"new{self.number}", os.O_WRONLY | os.O_CREAT) as fd:
                self.store(fd, value.to_bytes(8, "big"), self.round.offset)
            os.rename(f"new{self.number}", f"renamed{self.number}")

    def read(self) -> None:
        kind, number = self.random.choice(["overwritten", "renamed"]), self.random.randrange(len(self.round.hosts))
        self.round.check_register(pathlib.Path(), kind, number, kind == "renamed" and self.round.hits_leader)

    def count(self) -> None:
        counter, offset = self.round.counter, self.round.offset
        with opened("counter", os.O_RDWR) as fd:
            self.round.lock(fd, fcntl.LOCK_EX)
            value = int.from_bytes(os.pread(fd, 8, offset), "big")
            assert counter.acknowledged <= value <= counter.begun, f"the counter is {value}, not {counter.acknowledged}"
            counter.begun = value + 1
            os.pwrite(fd, (value + 1).to_bytes(8, "big"), offset)
            os.fsync(fd)
            assert counter.begun == value + 1 and counter.acknowledged <= value, "two hosts held the lock"
            counter.acknowledged = value + 1
            self.round.lock(fd, fcntl.LOCK_UN)

    def append(self) -> None:
        began = time.monotonic_ns()
        with self.me.appended.next() as value, opened("log", os.O_WRONLY | os.O_APPEND) as fd:
            self.store(fd, record(self.number, value))
        self.note("append", self.number, value, began, time.monotonic_ns())

    def claim(self) -> None:
        name = f"claim{next(self.claims)}"
        with contextlib.suppress(FileExistsError), opened(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL):
            self.note("claim", name)

    def change_tree(self) -> None:
        for _ in range(self.random.randrange(10)):
            with self.me.history.next() as count:
                if self.history.change(pathlib.Path(f"tree{self.number}")):
                    self.me.history.synced = count

    def run(self, top: pathlib.Path) -> None:
        os.chdir(top)
        os.mkdir(f"tree{self.number}")
        shared_writes = [self.overwrite, self.count, self.append]
        while not self.round.over.value:
            step = self.random.choice([*shared_writes, self.rename, self.read, self.read, self.claim, self.change_tree])
            if self.round.is_killed(self.me) and self.round.kills_in_tree:
                step = self.change_tree
            try:
                step()
            except OSError as error:
                if self.round.is_killed(self.me):
                    return
                if not (self.me.struck and step in shared_writes and error.errno == errno.ESTALE):  # it lost its turn
                    raise
            self.me.steps += 1


def record(host: int, number: int) -> bytes:
    return b"%d %d " % (host, number) + b"x" * (number * 237 % 900) + b"\n"


class Round:
    def __init__(self, cluster: Cluster, name: str, fault: str) -> None:
        self.cluster, self.name = cluster, name
        self.how, _, self.kind = fault.partition("-")
        self.hits_leader = self.kind in ("master", "journal")
        self.tops = [pathlib.Path("mnt", mount, "plain", name).absolute() for mount in cluster.mounts]
        self.random = random.Random(name)
        self.offset = self.random.choice([0, 8192])  # of values in their files: at the master, or at a worker
        self.lock: Any = self.random.choice([fcntl.flock, fcntl.lockf])
        self.kills_in_tree = self.random.random() < 0.6  # otherwise most kills find the host waiting for others
        self.hosts, self.counter = forking.RawArray(Host, len(self.tops)), forking.RawValue(Progress)
        self.over = forking.RawValue(ctypes.c_bool)
        self.events = os.open("events", os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND, 0o644)
        self.workers = [forking.Process(target=Worker(self, i).run, args=[top], name=f"host {i}", daemon=True)
                        for i, top in enumerate(self.tops)]

    def history(self, number: int) -> History:
        return History(f"{self.name} tree {number}")

    def is_killed(self, host: Host) -> bool:
        return host.struck and self.how in ["orphan", "crash"]

    def work_on(self) -> None:
        goals = [host.steps + STEPS for host in self.hosts]

        def reached() -> bool:
            assert not any(worker.exitcode for worker in self.workers), "a host has failed"
            return all(host.steps >= goal or self.is_killed(host) for host, goal in zip(self.hosts, goals))

        until("the hosts to go on", reached, PATIENCE_S, 0.02)

    def strike(self) -> None:
        daemons = self.cluster.of_kind(self.kind)
        daemon = self.random.choice(daemons)
        if self.hits_leader:
            daemon = self.cluster.daemons[f"{self.kind}{until('a master leads', self.cluster.leader)}"]
        elif self.kind == "mount":
            host = self.hosts[daemons.index(daemon)]
            host.struck = True
            if self.is_killed(host) and self.kills_in_tree:
                goal = host.history.begun + self.random.randrange(100)
                until("its tree changes", lambda: host.history.begun >= goal, PATIENCE_S, 0.02)
        getattr(Faults(self.cluster, lambda order: None, self.random, FAULT_S), self.how)(daemon, FAULT_S)
        self.cluster.wait_until_whole()

    def check_register(self, top: pathlib.Path, kind: str, number: int, may_be_old: bool = False) -> None:
        """Around a change of leader a name may be a second old (docs/reference/semantics.md). It is never missing."""
        progress = getattr(self.hosts[number], kind)
        least, value = min(progress.acknowledged, 1) if may_be_old else progress.acknowledged, 0
        with contextlib.suppress(FileNotFoundError), opened(f"{top}/{kind}{number}", os.O_RDONLY) as fd:
            value = int.from_bytes(os.pread(fd, 8, self.offset), "big")
        assert least <= value <= progress.begun, f"{top}/{kind}{number} is {value}, not {least} to {progress.begun}"

    def check(self, top: pathlib.Path, events: list[Any]) -> None:
        lines = (top / "log").read_bytes().splitlines(keepends=True)
        begun = {record(i, n + 1) for i, host in enumerate(self.hosts) for n in range(host.appended.begun)}
        times = {record(*event[1:3]): event[3:] for event in events if event[0] == "append"}
        assert set(lines) <= begun and len(set(lines)) == len(lines), f"{top}/log has a torn or doubled record"
        assert set(times) <= set(lines), f"{top}/log lacks an acknowledged record"
        latest = 0
        for began, ended in (times[line] for line in lines if line in times):
            assert ended >= latest, f"{top}/log has records out of order"
            latest = max(latest, began)
        claims = [event[1] for event in events if event[0] == "claim"]
        assert len(set(claims)) == len(claims), "two hosts created the same name"
        assert set(claims) <= set(os.listdir(top)), f"{top} lacks a name"
        for kind, number in itertools.product(["overwritten", "renamed"], range(len(self.hosts))):
            self.check_register(top, kind, number)

    def run(self) -> None:
        top = self.random.choice(self.tops)
        top.mkdir()
        (top / "log").touch()
        (top / "counter").touch()
        for worker in self.workers:
            worker.start()
        self.work_on()
        if self.how != "none":
            self.strike()
        self.work_on()
        self.over.value = True
        for worker in self.workers:
            worker.join(PATIENCE_S)
            assert worker.exitcode == 0, f"{worker.name} has failed, or hangs"
        os.close(self.events)
        events = [json.loads(line) for line in pathlib.Path("events").read_text().splitlines()]
        for number, host in enumerate(self.hosts):
            top = self.tops[number - 1]
            self.history(number).check(top / f"tree{number}", host.history, host.struck and self.how == "crash")
            self.check(top, events)
        print(f"{self.name}: {sum(host.steps for host in self.hosts)} steps", flush=True)


def main(count: str, seed: str, *faults: str) -> None:
    hosts = itertools.cycle([WORKERS[0], HERE, *WORKERS[1:]])
    mounts = {f"mount-{number}": next(hosts) for number in range(int(count))}
    cluster = Cluster(64, mounts, session_timeout_ms="20s")  # a crashed mount keeps its lock that long
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        cluster.start_servers()
        cluster.start_clients()
        for number, fault in enumerate(faults):
            Round(cluster, f"round-{seed}-{number}-{fault}", fault).run()
    finally:
        for worker in forking.active_children():
            worker.kill()
        cluster.stop()


main(*sys.argv[1:])
