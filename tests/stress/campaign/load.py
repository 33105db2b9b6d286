"""The process that uses the files. It starts no program: a child would flush every open file when it closes its descriptors."""
from __future__ import annotations

import collections
import contextlib
import dataclasses
import errno
import functools
import itertools
import os
import pathlib
import random
import shutil
import threading
import time
import traceback
from typing import Callable, Iterator

from . import cluster
from .history import RECORD, History, Old, Promise, Wrong
from .ways import S3, Event, Mount, Python, Way
from .writers import KINDS, RECORDS_MAX, Kind, copy

WRITES_MAX = 120  # then a file is retired
KEPT_MAX = 8  # retired files that stay, and are still read
SHARDS = 3
HANG_SECONDS = 120


@dataclasses.dataclass
class File:
    kind: Kind
    history: History


def read_fully(descriptor: int, asked: int, offset: int) -> bytes:
    """Only a read of no bytes means the end."""
    data = b""
    while len(data) < asked and (more := os.pread(descriptor, asked - len(data), offset + len(data))):
        data += more
    return data


class Load:
    def __init__(self, seed: int, report: Callable[[Event], None]) -> None:
        self.seed, self.report = seed, report
        self.mounts = [Mount(name, report) for name in cluster.MOUNTS]
        self.python = Python("python", report)
        self.gateway = S3("gateway", report, cluster.GATEWAY_URL, "")
        self.bucket = S3("bucket", report, cluster.STORE_URL, cluster.STORE_KEY)
        self.ways: list[Way] = [*self.mounts, self.python, self.gateway]
        self.numbers = itertools.count(1)
        self.active: dict[str, File] = {}
        self.kept: collections.deque[File] = collections.deque()
        self.cold: list[File] = []
        self.checkpoints: dict[int, list[History]] = {}
        self.saved_step = 0
        self.counts: collections.Counter[str] = collections.Counter()
        self.resting = threading.Event()
        self.threads: list[threading.Thread] = []

    @contextlib.contextmanager
    def attempt(self, way: Way, path: str, expected: Callable[[OSError], bool] = lambda error: False) -> Iterator[None]:
        began = time.time()
        try:
            yield
        except Wrong as wrong:
            self.report(Event("old" if isinstance(wrong, Old) else "wrong", way.name, path, began, time.time(), str(wrong)))
        except OSError as error:
            if not expected(error):
                self.report(Event("error", way.name, path, began, time.time(), str(error.strerror)))

    def new_history(self, stem: str) -> History:
        number = next(self.numbers)
        return History(f"{stem}-{number}", number)

    # ---- writers

    def write(self, attachment: str, name: str, rng: random.Random) -> None:
        stem = f"{attachment}/{name}"
        file = self.active.setdefault(stem, File(KINDS[name], self.new_history(stem)))
        history, way = file.history, rng.choice(self.ways if name == "replaced" else self.ways[:-1])
        with self.attempt(way, history.path):
            try:
                file.kind.write(way, history, rng)
            except OSError:
                history.failed = True
                raise
            self.counts[f"writes by {way.name}"] += 1
            if attachment == "through":
                history.saved = history.acknowledged
        if history.failed and attachment != "plain":
            self.check_object(self.active.pop(stem))
            history.removed = True
            self.discard(history.path, rng)
            if name == "replaced":
                self.discard(history.path + ".tmp", rng)
        elif history.failed or history.begun > WRITES_MAX or len(history.states[-1]) > RECORDS_MAX:
            self.kept.append(self.active.pop(stem))

    def discard(self, path: str, rng: random.Random) -> None:
        """A half-written file is blocked until its user removes it."""
        def remove() -> bool:
            pathlib.Path(rng.choice(self.mounts).at(path)).unlink(missing_ok=True)
            return True
        cluster.until(f"{path} is removed", remove)

    def name_step(self, mount: Mount, step: int, rng: random.Random) -> bool:
        with self.attempt(mount, "behind/job/latest"):
            rng.choice([mount.put, mount.replace])("behind/job/latest", b"%d" % step)
            return True
        self.discard("behind/job/latest.tmp", rng)
        return False

    def remove_oldest(self, rng: random.Random) -> None:
        while len(self.kept) > KEPT_MAX:
            history, mount = self.kept.popleft().history, rng.choice(self.mounts)
            history.removed = True
            with self.attempt(mount, history.path, lambda error: not history.acknowledged), mount.call("unlink", history.path):
                os.unlink(mount.at(history.path))

    def rotate_checkpoint(self, rng: random.Random) -> None:
        """Each host writes a shard. Then one names the step in `latest`, and removes the earlier steps."""
        step, mount = next(self.numbers), rng.choice(self.mounts)
        shards = [self.new_history(f"behind/job/{step}/shard") for _ in range(SHARDS)]
        for shard, host in zip(shards, self.mounts):
            with self.attempt(host, shard.path):
                os.makedirs(host.at(f"behind/job/{step}"), exist_ok=True)
                copy(host, shard, rng)
        if not all(shard.acknowledged for shard in shards):
            for shard in shards:
                self.discard(shard.path, rng)
            return
        self.checkpoints[step] = shards
        cluster.until("the marker is written", lambda: self.name_step(mount, step, rng))
        with self.attempt(mount, "behind/job"):
            with mount.call("remove", "behind/job"):
                for name in os.listdir(mount.at("behind/job")):
                    if name.isdigit() and int(name) < step:
                        shutil.rmtree(mount.at(f"behind/job/{name}"))

    # ---- readers

    def files(self) -> list[File]:
        return [file for file in [*self.active.copy().values(), *self.kept.copy()] if file.history.acknowledged]

    def check_mount(self, read: Callable[[], bytes], history: History, promise: Promise, first: int = 0, asked: int = 1 << 40) -> None:
        oldest = history.acknowledged
        history.check(read(), oldest, promise, first, asked)

    def read_whole(self, way: Way, file: File) -> None:
        history, oldest, is_mount = file.history, file.history.acknowledged, isinstance(way, Mount)

        def expected(error: OSError) -> bool:
            if history.removed:
                return error.errno in (errno.ENOENT, errno.ESTALE)
            # A stream fails when its bytes change. Nobody can keep an object that was replaced in its bucket.
            may_fail = not history.path.startswith("plain") if file.kind is KINDS["replaced"] else not is_mount and file.kind is not KINDS["log"]
            return may_fail and history.begun > oldest and error.errno in (errno.ESTALE, errno.EAGAIN)

        with self.attempt(way, history.path, expected):
            if is_mount:
                self.check_mount(lambda: way.get(history.path), history, file.kind.by_mount)
            else:
                history.check(way.get(history.path), oldest, file.kind.by_stream)
            self.counts[f"reads by {way.name}"] += 1

    def read_some(self, way: Way, rng: random.Random) -> None:
        self.read_whole(way, rng.choice(rng.choice([self.files(), self.files(), []]) or self.cold))

    def follow(self, mount: Mount, rng: random.Random) -> None:
        """Keep a descriptor open, and read the end of the file or any part."""
        files = [file for file in self.active.copy().values() if file.history.acknowledged and file.kind is not KINDS["replaced"]]
        if not files:
            return
        file, until = rng.choice(files), time.time() + rng.uniform(1, 20)
        history = file.history
        with self.attempt(mount, history.path, lambda error: history.removed), mount.open(history.path, "rb") as descriptor:
            while time.time() < until and file in self.active.copy().values() and not self.resting.wait(0.1):
                first = rng.choice([rng.randint(0, len(history.states[-1])), max(len(history.states[history.acknowledged]) - 20, 0)])
                asked = rng.choice([1, 30, 400]) * RECORD
                with mount.call("pread", history.path):
                    self.check_mount(lambda: read_fully(descriptor.fileno(), asked, first * RECORD), history, Promise.FRESH, first, asked)
                self.counts["reads of followers"] += 1

    # ---- the bucket

    def steady_object(self, path: str) -> bytes:
        """The S3 server does not isolate a GET from a PUT, so an object counts when two reads agree."""
        before = None
        while True:
            try:
                data = self.bucket.get(path)
            except OSError as error:
                if error.errno != errno.ESTALE:
                    raise
                continue
            if data == before:
                return data
            before = data

    def check_object(self, file: File) -> None:
        history, oldest = file.history, file.history.saved
        with self.attempt(self.bucket, history.path, lambda error: error.errno == errno.ENOENT and (not oldest or history.removed)):
            latest = history.check(self.steady_object(history.path), oldest, file.kind.in_bucket)
            history.saved = max(history.saved, min(latest - 1, history.acknowledged))
            self.counts["objects checked"] += 1

    def check_checkpoint(self) -> None:
        with self.attempt(self.bucket, "behind/job/latest", lambda error: error.errno == errno.ENOENT and not self.saved_step):
            marker = self.steady_object("behind/job/latest")
            if not marker.isdigit() or int(marker) < self.saved_step:
                raise Wrong(f"the marker says {marker!r} after step {self.saved_step}")
            self.counts["checkpoints seen"] += int(marker) > self.saved_step
            self.saved_step = int(marker)
            for shard in self.checkpoints[self.saved_step]:
                try:
                    shard.check(self.steady_object(shard.path), shard.acknowledged, Promise.CLOSED_STATE)
                except FileNotFoundError:
                    if self.steady_object("behind/job/latest") == marker:
                        raise Wrong(f"the marker names step {self.saved_step}, but {shard.path} is missing") from None

    def objects(self) -> list[File]:
        return [file for file in self.files() if not file.history.path.startswith("plain")]

    def check_bucket(self, rng: random.Random) -> None:
        objects = self.objects()
        for file in rng.sample(objects, min(2, len(objects))):
            self.check_object(file)
        self.check_checkpoint()

    # ---- what __main__ orders

    def fill_store(self) -> None:
        """Make the buckets. One has more than the cache holds."""
        for name in ("behind", "through", "cold"):
            self.bucket.ask("PUT", name)
        for _ in range(cluster.CACHE_MIB // 3):
            history = self.new_history("cold/object")
            self.bucket.replace(history.path, history.write("store", 0, RECORDS_MAX))
            history.acknowledge("PUT")
            self.cold.append(File(KINDS["log"], history))

    def connect(self) -> None:
        self.python.connect(cluster.config_of(cluster.HERE))
        self.gateway.key = pathlib.Path("load.key").read_text().split()[-1]

    def repeat(self, work: Callable[[random.Random], None], rng: random.Random) -> None:
        try:
            while not self.resting.wait(rng.choice([0, 0.1, 0.5, 1.5])):
                work(rng)
        except Exception:
            self.report(Event("wrong", "campaign", "", time.time(), time.time(), traceback.format_exc()))

    def run(self) -> None:
        jobs: list[Callable[[random.Random], None]] = [self.remove_oldest, self.rotate_checkpoint, self.check_bucket]
        jobs += [functools.partial(self.write, attachment, name) for attachment in ("plain", "behind", "through") for name in KINDS]
        jobs += [functools.partial(self.read_some, way) for way in self.ways]
        jobs += [functools.partial(self.follow, mount) for mount in self.mounts * 3]
        self.resting.clear()
        self.seed += 1 << 32
        self.threads = [threading.Thread(target=self.repeat, args=(job, random.Random(f"{self.seed} {i}")), daemon=True)
                        for i, job in enumerate(jobs)]
        for thread in self.threads:
            thread.start()

    def rest(self) -> None:
        """Return when every file is closed."""
        self.resting.set()
        deadline = time.time() + HANG_SECONDS
        for thread in self.threads:
            thread.join(max(deadline - time.time(), 0))
        if any(thread.is_alive() for thread in self.threads):
            raise Wrong(f"calls hang: {[(way.name, *call) for way in self.ways for call in way.running.copy().values()]}")

    def check_all(self) -> dict[str, int]:
        """At rest, after a flush."""
        for file in self.files():
            for way in self.ways:
                self.read_whole(way, file)
        for file in self.objects():
            file.history.saved = file.history.saved if file.history.failed else file.history.acknowledged
            self.check_object(file)
        self.check_checkpoint()
        return dict(self.counts)
