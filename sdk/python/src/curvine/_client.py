# SPDX-License-Identifier: Apache-2.0
"""The settings of a cluster, and the session that each process opens with them."""
import os
import threading
import weakref
from concurrent.futures import Future
from typing import Any, NamedTuple

from . import _native as native


class Counters(NamedTuple):
    """Totals of one client in this process."""

    read_bytes: int = 0
    written_bytes: int = 0
    missed_bytes: int = 0  # fetched from a bucket, read-ahead included
    network_bytes: int = 0  # not read from the files of a worker on this host
    name_hits: int = 0
    name_misses: int = 0
    master_requests: int = 0
    errors: int = 0

    @property
    def hit_ratio(self) -> float | None:
        """The share of read bytes that the cache had; None before the first read. Read-ahead counts as missed."""
        return max(0.0, 1 - self.missed_bytes / self.read_bytes) if self.read_bytes else None

    def since(self, earlier: "Counters") -> "Counters":
        return Counters(*(now - then for now, then in zip(self, earlier)))


class Client:
    """Connects at its first use in each process. Threads may share it. A pickle holds only its settings.

    Without masters and config it finds the cluster as cv does. timeout is the deadline of each request, in seconds.
    """

    _session: Future[native.Handle] | None

    def __init__(self, masters: str | None = None, config: str | os.PathLike[str] | None = None, timeout: float = 30,
                 memory_bytes: int = 128 << 20, cache_names: bool = False) -> None:
        if not 0.001 <= timeout <= 1_000_000:
            raise ValueError(f"timeout must be between 0.001 and 1000000 seconds, not {timeout}")
        if not 0 < memory_bytes < 1 << 63:
            raise ValueError(f"memory_bytes must be a positive number of bytes, not {memory_bytes}")
        self._settings = (masters, None if config is None else os.path.abspath(config), timeout, memory_bytes, cache_names)
        self._forget()
        _clients.add(self)

    def __reduce__(self) -> tuple[Any, ...]:
        return Client, self._settings

    def counters(self) -> Counters:
        session = self._session
        if session is None or not session.done() or session.exception():
            return Counters()
        return Counters(*session.result().counters())

    def close(self) -> None:
        """End the session as soon as its files are closed. A later use opens a new one."""
        self._session = None

    def _forget(self) -> None:
        self._lock = threading.RLock()
        self._session = None

    def _handle(self) -> native.Handle:
        return self._connect().result()

    def _connect(self) -> Future[native.Handle]:
        """Nothing can interrupt curvine_open(), so a thread of its own waits for it."""
        with self._lock:
            session = self._session
            if session is None or (session.done() and session.exception()):
                session = Future()
                session.set_running_or_notify_cancel()  # one waiter must not cancel it for all
                threading.Thread(target=self._open, args=(session,), name="curvine-connect", daemon=True).start()
                self._session = session
            return session

    def _open(self, session: Future[native.Handle]) -> None:
        masters, config, timeout, memory_bytes, cache_names = self._settings
        features = native.GATHER_WRITES | (native.CACHE_NAMES if cache_names else 0)
        try:
            session.set_result(native.Handle(masters, config, round(timeout * 1000), memory_bytes, features))
        except OSError as error:
            where = masters or config or os.environ.get("CURVINE_MASTERS") or "the cluster that cv uses (see: cv cluster status)"
            session.set_exception(type(error)(error.errno, f"connect to {where}: {error.strerror}"))
        except Exception as error:
            session.set_exception(error)


def _after_fork() -> None:
    for client in _clients:
        client._forget()


_clients: weakref.WeakSet[Client] = weakref.WeakSet()
os.register_at_fork(after_in_child=_after_fork)
default = Client()


def counters() -> Counters:
    """The totals of the client that open() and the file system use when they get no settings."""
    return default.counters()
