# SPDX-License-Identifier: Apache-2.0
"""Objects of stores: what a connector of fsspec says of one, and its bytes from the cache. See curvine_urls.h."""
import errno
import os
from collections.abc import Callable
from contextvars import ContextVar, copy_context
from datetime import datetime
from typing import Any, NamedTuple

from fsspec.caching import ReadAheadCache

from ._client import Client
from ._operations import Info

STORE, CACHE, PATH = range(3)  # enum curvine_route
# These caches of fsspec get all bytes by their fetcher. Another may pass it, as the prefetcher of gcsfs does.
PLAIN_CACHES = ("all", "background", "blockcache", "bytes", "first", "mmap", "none", "parts", "readahead")

# The cache has failed for this range. gcsfs fetches it by cat_file(), which must not try again.
falls_back = ContextVar("falls_back", default=False)


class Identity(NamedTuple):
    tags: str
    size: int
    mtime_ns: int


def identity_of(info: Info) -> Identity:
    tags = " ".join(str(info[name]).strip('"') for name in ("ETag", "etag", "generation") if info.get(name))
    time = 0 if tags else info.get("LastModified") or info.get("mtime") or info.get("modificationTime", 0) / 1000
    return Identity(tags, int(info["size"]), int((time.timestamp() if isinstance(time, datetime) else time) * 1e9))


def read(client: Client, path: str, identity: Identity, start: int | None = None, end: int | None = None) -> bytes | None:
    """None: the store has to give it."""
    first, last, _ = slice(start, end).indices(identity.size)
    return client._urls().open(path, *identity).read(first, max(last - first, 0))


class FileCache:
    """Takes the place of the cache of a connector's open file. That one serves where the cluster does not."""

    def __init__(self, client: Client, path: str, identity: Identity, usual: Any, look: Callable[[], Info]) -> None:
        self._usual, self._client, self._path, self._identity = usual, client, path, identity
        self._pid = 0
        fetch = usual.fetcher

        def fetch_of_same_object(start: int, end: int) -> Any:
            """Not every connector sends a condition."""
            context = copy_context()
            context.run(falls_back.set, True)
            data = context.run(fetch, start, end)
            if identity_of(look()) != identity:
                raise OSError(errno.ESTALE, "the object has changed since it was opened: open it again", path)
            return data

        usual.fetcher = fetch_of_same_object
        is_plain = usual.name in PLAIN_CACHES
        self._of_store = usual if is_plain else ReadAheadCache(usual.blocksize, usual.fetcher, identity.size)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._usual, name)

    def _fetch(self, start: int | None, end: int | None) -> Any:
        if self._pid != os.getpid():
            self._object, self._pid = self._client._urls().open(self._path, *self._identity), os.getpid()
        first, last, _ = slice(start, end).indices(self._identity.size)
        data = self._object.read(first, max(last - first, 0))
        return self._of_store._fetch(start, end) if data is None else data
