# SPDX-License-Identifier: Apache-2.0
"""The settings of a cluster, and the session that each process opens with them."""
import os
import threading
import weakref
from concurrent.futures import Future
from typing import Any, NamedTuple

from . import _native as native
from ._operations import absolute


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


class UrlCounters(NamedTuple):
    """What one client has read in this process by the URLs of stores."""

    read_bytes: int = 0  # from the cache
    missed_bytes: int = 0
    master_requests: int = 0
    fallbacks: int = 0  # calls that went to the store because the cluster failed
    mismatches: int = 0  # objects that the cluster does not see as the connector does


class Settings(NamedTuple):
    masters: str | None
    config: str | None
    timeout: float
    memory_bytes: int
    cache_names: bool
    key: str | None
    key_file: str | None
    fallback_after: float

    def __repr__(self) -> str:
        return f"Settings(masters={self.masters!r}, config={self.config!r}, ...)"

    def of_library(self, timeout: float, memory_limit: int) -> tuple[str | None, str | None, int, int, int, str | None, str | None]:
        features = native.GATHER_WRITES | native.MOUNT_PATHS | native.GUARD_TOP | (native.CACHE_NAMES if self.cache_names else 0)
        return self.masters, self.config, round(timeout * 1000), min(self.memory_bytes, memory_limit), features, self.key, self.key_file


class Client:
    """Connects at its first use in each process. Threads may share it.

    Each client that you make has its own session. Unpickled clients with equal settings share one, and so do file systems.

    Without masters and config it finds the cluster as cv does. timeout is the deadline of each request, in seconds.
    key (ID:SECRET) or key_file replace the key that cv finds. A read by a store's URL goes to the store after fallback_after seconds.
    """

    _session: Future[native.Handle] | None
    _url_handle: native.Urls | None
    _memory_limit = 1 << 63  # for sessions that are opened later. A pickle does not have it

    def __init__(self, masters: str | None = None, config: str | os.PathLike[str] | None = None, timeout: float = 30,
                 memory_bytes: int = 128 << 20, cache_names: bool = True, key: str | None = None,
                 key_file: str | os.PathLike[str] | None = None, fallback_after: float = 1.8) -> None:
        for name, seconds in ("timeout", timeout), ("fallback_after", fallback_after):
            if not 0.001 <= seconds <= 1_000_000:
                raise ValueError(f"{name} must be between 0.001 and 1000000 seconds, not {seconds}")
        if "" in (key, key_file) or None not in (key, key_file):
            raise ValueError("give either key or key_file, and not an empty one")
        if not 0 < memory_bytes < 1 << 63:
            raise ValueError(f"memory_bytes must be a positive number of bytes, not {memory_bytes}")
        self._settings = Settings(masters, None if config is None else os.path.abspath(config), timeout, memory_bytes, cache_names,
                                  key, None if key_file is None else os.path.abspath(key_file), fallback_after)
        self._forget()
        _clients.add(self)

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle, tuple(self._settings)

    def _absolute(self, path: str | bytes | os.PathLike[str]) -> str:
        return absolute(path, self._settings.config)

    def counters(self) -> Counters:
        session = self._session
        own = Counters(*session.result().counters()) if session and session.done() and not session.exception() else Counters()
        urls = self.url_counters()
        return own._replace(read_bytes=own.read_bytes + urls.read_bytes, missed_bytes=own.missed_bytes + urls.missed_bytes,
                            master_requests=own.master_requests + urls.master_requests, errors=own.errors + urls.fallbacks)

    def url_counters(self) -> UrlCounters:
        urls = self._url_handle
        return UrlCounters(*urls.counters()) if urls else UrlCounters()

    def close(self) -> None:
        """End the session as soon as its files are closed. A later use opens a new one."""
        self._session = self._url_handle = None

    def _forget(self) -> None:
        self._lock = threading.RLock()
        self._session = self._url_handle = None

    def _handle(self) -> native.Handle:
        return self._connect().result()

    def _urls(self) -> native.Urls:
        with self._lock:
            if not self._url_handle:
                self._url_handle = native.Urls(*self._settings.of_library(self._settings.fallback_after, self._memory_limit))
            return self._url_handle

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
        masters, config, timeout, *_ = self._settings
        try:
            session.set_result(native.Handle(*self._settings.of_library(timeout, self._memory_limit)))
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
_shared: dict[Settings, Client] = {}


def shared(**settings: Any) -> Client:
    """The process's one client with these settings."""
    client = Client(**settings)
    return _shared.setdefault(client._settings, client)


def _unpickle(*settings: Any) -> Client:
    return shared(**Settings(*settings)._asdict())


default = shared()


def counters() -> Counters:
    """The totals of the client that open() and the file system use when they get no settings."""
    return default.counters()
