# SPDX-License-Identifier: Apache-2.0
"""Lets one rank of a job do some work for all ranks that need it at the same time, through the store of torch.distributed.

A collective would hang if only some ranks made a dataset. So the ranks meet in *rounds*. The first one to arrive waits for the others,
closes the round, and only then does the work. The result is thus as fresh for each rank as if it had done the work itself. A rank that
comes later begins the next round.
"""
import hashlib
import pickle
import time
import zlib
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar

T = TypeVar("T")
QUIET_SECONDS = 1.0  # a round closes when all ranks have come, or none has for so long
CLOSED = 1 << 32  # added to the count of a round's ranks
PART_BYTES = 4 << 20  # the store takes values of up to 8 MiB


def _close(store: Any, prefix: str, round_: str, world_size: int) -> int:
    """Returns how many other ranks have come."""
    count, changed = 1, time.monotonic()
    while count < world_size and time.monotonic() < changed + QUIET_SECONDS:
        time.sleep(0.01)
        if (now := store.add(round_, 0)) != count:
            count, changed = now, time.monotonic()
    store.add(prefix, 1)
    return int(store.add(round_, CLOSED)) - CLOSED - 1


def _lead(store: Any, round_: str, others: int, work: Callable[[], T]) -> T:
    """After an error there are no parts, and each other rank does the work itself."""
    parts = 0
    try:
        result = work()
        data = zlib.compress(pickle.dumps(result), 1) if others else b""
        for number, at in enumerate(range(0, len(data), PART_BYTES)):
            store.set(f"{round_}/{number}", data[at:at + PART_BYTES])
        parts = -(-len(data) // PART_BYTES)
        return result
    finally:
        store.set(f"{round_}/done", f"{parts} {others}")


def _follow(store: Any, round_: str, work: Callable[[], T]) -> T:
    pause = 0.01
    while not store.check([f"{round_}/done"]):  # a wait would block the store for the other threads, and has a timeout
        time.sleep(pause)
        pause = min(1.5 * pause, 1)
    parts, others = map(int, store.get(f"{round_}/done").split())
    data = b"".join(store.get(f"{round_}/{number}") for number in range(parts))
    if store.add(f"{round_}/taken", 1) == others:
        with suppress(RuntimeError):  # not every store deletes
            for number in range(parts):
                store.delete_key(f"{round_}/{number}")
    result: T = pickle.loads(zlib.decompress(data)) if data else work()
    return result


def share(store: Any, world_size: int, subject: object, work: Callable[[], T]) -> T:
    """Returns work(). Ranks whose subjects have the same repr() may get each other's result."""
    prefix = f"curvine/{hashlib.sha256(repr(subject).encode()).hexdigest()}"
    while True:
        round_ = f"{prefix}/{store.add(prefix, 0)}"
        arrival = store.add(round_, 1)
        if arrival == 1:
            return _lead(store, round_, _close(store, prefix, round_, world_size), work)
        if arrival < CLOSED:
            return _follow(store, round_, work)
