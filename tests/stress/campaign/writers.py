"""The kinds of writers. Each function opens a file through one way, changes it for a while, and closes it."""
from __future__ import annotations

import contextlib
import dataclasses
import random
import time
from typing import Any, Callable, Iterator

from .history import RECORD, History, Promise
from .ways import Files, Way

RECORDS_MAX = 1400  # 4 MiB


def some_records(rng: random.Random) -> int:
    return rng.choice([1, 1, rng.randint(2, 20), rng.randint(20, 120), rng.randint(120, 450)])


@dataclasses.dataclass
class Descriptor:
    way: Files
    history: History
    file: Any
    rng: random.Random

    def write(self, first: int, count: int, sync_chance: float = 0) -> None:
        self.file.seek(first * RECORD)
        self.way.write(self.file, self.history.path, self.history.write(self.way.name, first, count))
        if self.rng.random() < sync_chance:
            with self.way.call("fsync", self.history.path):
                self.way.sync_raw(self.file)
            self.history.acknowledge("fsync")
        time.sleep(self.rng.choice([0, 0, 0.02, 0.1, 0.5]))


@contextlib.contextmanager
def opened(way: Way, history: History, mode: str, rng: random.Random) -> Iterator[Descriptor]:
    assert isinstance(way, Files)
    with way.open(history.path, mode) as file:
        yield Descriptor(way, history, file, rng)
        history.closed.append(history.begun)
    history.acknowledge("close")


def append(way: Way, history: History, rng: random.Random) -> None:
    with opened(way, history, rng.choice(["ab", "r+b"]) if history.begun else "ab", rng) as file:
        for _ in range(rng.randint(1, 10)):
            file.write(len(history.states[-1]), some_records(rng), sync_chance=0.2)


def overwrite(way: Way, history: History, rng: random.Random) -> None:
    """Like a database: in any order, and at first through two descriptors."""
    def write_anywhere(file: Descriptor) -> None:
        count, end = some_records(rng), len(history.states[-1])
        first = rng.choice([0, end, rng.randint(0, end), rng.randint(0, end + 400)])
        file.write(min(first, RECORDS_MAX - count), count, sync_chance=0.25)

    with opened(way, history, "r+b" if history.begun else "xb", rng) as lasting:
        with opened(way, history, "r+b", rng) as brief:
            write_anywhere(brief)
        for _ in range(rng.randint(1, 12)):
            write_anywhere(lasting)


def copy(way: Way, history: History, rng: random.Random) -> None:
    """Like cp: truncate, and write anew."""
    history.write(way.name, 0, 0, truncate=True)
    with opened(way, history, "wb", rng) as file:
        for _ in range(rng.randint(1, 3)):
            file.write(len(history.states[-1]), rng.choice([1, 100, 450]))


def replace(way: Way, history: History, rng: random.Random) -> None:
    history.closed.append(history.begun + 1)
    way.replace(history.path, history.write(way.name, 0, 2 * some_records(rng) - 1, truncate=True))
    history.acknowledge("replace")


@dataclasses.dataclass(frozen=True)
class Kind:
    write: Callable[[Way, History, random.Random], None]
    by_mount: Promise  # to a reader of the whole file
    by_stream: Promise
    in_bucket: Promise


KINDS = {
    "log": Kind(append, Promise.FRESH, Promise.ONE_STATE, Promise.ONE_STATE),
    "table": Kind(overwrite, Promise.FRESH, Promise.ONE_STATE, Promise.ONE_STATE),
    "copy": Kind(copy, Promise.FRESH, Promise.ONE_STATE, Promise.CLOSED_STATE),
    "replaced": Kind(replace, Promise.CLOSED_STATE, Promise.CLOSED_STATE, Promise.CLOSED_STATE),
}
