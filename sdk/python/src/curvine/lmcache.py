# SPDX-License-Identifier: Apache-2.0
"""A connector for LMCache's L2 adapter "native_plugin". Each key is a file. It needs nothing of LMCache itself."""
import hashlib
import itertools
import logging
import os
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from . import _native as native, _operations as operations
from ._client import Client
from ._drive import Operation, wait, wait_all
from ._native import Handle, Request

__all__ = ["Connector"]

Completion = tuple[int, bool, str, list[bool]]
KeyOperation = Callable[[Handle, str, memoryview], Operation[bool]]
KEYS_AT_ONCE = 16
log = logging.getLogger("curvine")


def _get(handle: Handle, path: str, view: memoryview) -> Operation[bool]:
    """A value of another size is a miss: it was stored for another layout."""
    request = yield from operations.ask(Request(handle, native.GET, path, buffer=view))
    return request.result() == view.nbytes == operations.Attr(*request.attr()).size


def _set(handle: Handle, path: str, view: memoryview) -> Operation[bool]:
    yield from operations.store(handle, path, [view], exclusive=False, path_flags=native.NO_TRASH)
    return True


def _exists(handle: Handle, path: str, view: memoryview) -> Operation[bool]:
    return (yield from operations.kind(handle, path)) == "file"


def _delete(handle: Handle, path: str, view: memoryview) -> Operation[bool]:
    yield Request(handle, native.UNLINK, path, path_flags=native.NO_TRASH)
    return True


class Connector:
    """Keeps values below path, for all hosts. threads batches run at a time. settings are those of curvine.Client.

    A value appears whole or not at all. A key that fails counts as a miss, and the logger "curvine" says why.
    """

    def __init__(self, path: str, threads: int = 4, **settings: Any) -> None:
        self._client = Client(**{"cache_names": False, **settings})
        self._top = self._client._absolute(path).rstrip("/")
        wait(operations.mkdir(self._client._handle(), self._top or "/", parents=True, exist_ok=True))
        self._pool = ThreadPoolExecutor(threads, "curvine-lmcache")
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()  # guards the completions and the count of the eventfd
        self._completions: list[Completion] = []
        self._fd = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)

    def event_fd(self) -> int:
        return self._fd

    def submit_batch_get(self, keys: Sequence[str], views: Sequence[memoryview]) -> int:
        return self._submit(_get, keys, views)

    def submit_batch_set(self, keys: Sequence[str], views: Sequence[memoryview]) -> int:
        return self._submit(_set, keys, views)

    def submit_batch_exists(self, keys: Sequence[str]) -> int:
        return self._submit(_exists, keys, [memoryview(b"")] * len(keys))

    def submit_batch_delete(self, keys: Sequence[str]) -> int:
        return self._submit(_delete, keys, [memoryview(b"")] * len(keys))

    def drain_completions(self) -> list[Completion]:
        """For each ended batch: its number, whether no key had an error, the first error, and the result of each key."""
        with self._lock:
            completions, self._completions = self._completions, []
            if completions:
                os.eventfd_read(self._fd)
        return completions

    def close(self) -> None:
        """Waits for the batches that run, since they use the caller's memory."""
        self._pool.shutdown(cancel_futures=True)
        self._client.close()
        if self._fd >= 0:
            os.close(self._fd)
        self._fd = -1

    def _path(self, key: str) -> str:
        """Keys contain slashes and may be longer than a name."""
        name = hashlib.sha256(key.encode()).hexdigest()
        return f"{self._top}/{name[:2]}/{name}"

    def _submit(self, operation: KeyOperation, keys: Sequence[str], views: Sequence[memoryview]) -> int:
        number = next(self._numbers)
        self._pool.submit(self._run, number, operation, list(zip(keys, views, strict=True)))
        return number

    def _run(self, number: int, operation: KeyOperation, batch: list[tuple[str, memoryview]]) -> None:
        results: list[bool | Exception]
        try:
            handle = self._client._handle()
            results = wait_all((operation(handle, self._path(key), view) for key, view in batch), KEYS_AT_ONCE)
        except Exception as error:  # LMCache waits for every batch
            results = [error] * len(batch)
        errors = [r for r in results if isinstance(r, Exception) and (operation is _set or not isinstance(r, FileNotFoundError))]
        if errors:
            log.warning("%d of %d keys failed: %s", len(errors), len(batch), errors[0])
        with self._lock:
            self._completions.append((number, not errors, str(errors[0]) if errors else "", [r is True for r in results]))
            os.eventfd_write(self._fd, 1)
