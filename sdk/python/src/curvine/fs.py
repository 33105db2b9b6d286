# SPDX-License-Identifier: Apache-2.0
"""The fsspec file system for curvine:// and cv://."""
import asyncio
import difflib
import errno
import os
import sys
import traceback
from collections.abc import Iterable
from datetime import datetime, timezone
from functools import partial
from glob import has_magic
from typing import Any
from warnings import warn

from fsspec.asyn import AsyncFileSystem, get_loop
from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.core import OpenFile

from . import _client, _file, _operations as operations
from ._client import Client, Counters
from ._drive import in_loop, wait, wait_all
from ._native import Handle
from ._operations import Info

BATCH_SIZE = 64
SETTINGS = _client.Settings._fields
OPTIONS_OF_FSSPEC = ("loop", "use_listings_cache", "listings_expiry_time", "max_paths")
# These choose the cluster and the key. Ignoring one would reach other data, or use other rights.
ACCESS_OPTIONS = ("client", "masters", "config", "key", "key_file")


def _raise_unless_missing(error: OSError) -> None:
    if not isinstance(error, (FileNotFoundError, NotADirectoryError)):
        raise error


def _drop_foreign_options(options: dict[str, Any]) -> None:
    """Programs give the same options to every file system, so those of others cause only a warning."""
    foreign = options.keys() - {*SETTINGS, *OPTIONS_OF_FSSPEC}
    for name in foreign:
        if meant := difflib.get_close_matches(name.lower(), ACCESS_OPTIONS, 1, cutoff=0.9):
            raise TypeError(f"cv:// has no option {name}: write {meant[0]}")
    if {"key", "secret"} <= options.keys() and ":" not in str(options["key"]):  # the pair of s3fs; ours is ID:SECRET
        foreign.add("key")
    for name in foreign:
        del options[name]
    if foreign:
        warn(f"cv:// ignores {', '.join(sorted(foreign))}: its options are client, batch_size, {', '.join(SETTINGS)}",
             stacklevel=4)


def _with_block_has_failed() -> bool:
    """Is fsspec.open() closing its file because of an exception? It does not pass that on."""
    frames = traceback.walk_stack(sys._getframe()) if sys.exc_info()[0] else ()
    return any(frame.f_code is OpenFile.__exit__.__code__ and any(frame.f_locals.get("args", ())[:1]) for frame, _ in frames)


class _WholeFile(_file.RawFile):
    """Gets its name when it is closed. Like all files of fsspec, it is also closed when the program drops it."""

    def close(self) -> None:
        if _with_block_has_failed():
            self._unpublished = False
        super().close()

    def _dealloc_warn(self, source: object) -> None:
        if sys.is_finalizing() and hasattr(sys, "last_value"):  # an exception ends the program
            super()._dealloc_warn(source)


class _TransactionFile(_file.RawFile):
    """Stays open in the cluster, without a name, until the transaction ends."""

    def close(self) -> None:
        super(_file.RawFile, self).close()

    def commit(self) -> None:
        super().close()

    def __del__(self) -> None:
        if self._file is not None:
            self._dealloc_warn(self)
            self.discard()


class CurvineFileSystem(AsyncFileSystem):  # type: ignore[misc]
    """Takes a client, or the settings of curvine.Client. config_path is another name for config.

    Blocking methods call the library from the caller's thread. The coroutines (_cat_file, _ls, ...) work in any event loop.
    """

    protocol = operations.PROTOCOLS
    root_marker = "/"
    mirror_sync_methods = False

    def __init__(self, config_path: str | None = None, write_chunk_size: int | None = None, write_chunk_num: int | None = None, *,
                 client: Client | None = None, asynchronous: bool = False, batch_size: int | None = None, **options: Any) -> None:
        if not options.pop("auto_mkdir", True):
            warn("cv:// ignores auto_mkdir=False: writing makes missing directories", stacklevel=3)
        has_default_url = options.pop("_has_default_url", False)
        _drop_foreign_options(options)
        settings = {name: options.pop(name) for name in SETTINGS if name in options}
        if (write_chunk_size, write_chunk_num) != (None, None):
            warn("write_chunk_size and write_chunk_num have no effect: memory_bytes limits writes", stacklevel=3)
        if config_path is not None:
            settings["config"] = config_path
        if client and settings:
            raise ValueError("give either a client or its settings")
        if batch_size is not None and batch_size < 1:
            raise ValueError(f"batch_size must be positive, not {batch_size}")
        super().__init__(asynchronous=True, batch_size=batch_size or BATCH_SIZE, **options)  # so fsspec starts no thread
        self.asynchronous = asynchronous
        self.client = client or (Client(**settings) if settings else _client.default)
        config = self.client._settings.config
        if operations.default_is_root(config) != operations.default_is_root(None):
            if has_default_url:  # fsspec has made a path of the URL already, without these options
                raise ValueError("cv://default/x is ambiguous with this option config: write cv:///x or cv:///default/x, "
                                 "or name the file in CURVINE_CONF_FILE instead")
            self.__dict__["_strip_protocol"] = partial(self._strip_protocol, config=config)

    @property
    def loop(self) -> Any:
        return None if self.asynchronous else get_loop()

    @classmethod
    def _strip_protocol(cls, path: Any, config: str | None = None) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(p, config) for p in path]
        return operations.absolute(path, config).rstrip("/") or "/"

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, bool]:
        return {"_has_default_url": True} if operations.is_default_url(path) else {}

    def counters(self) -> Counters:
        return self.client.counters()

    def _at(self, path: str) -> tuple[Handle, str]:
        return self.client._handle(), self._strip_protocol(path)

    async def _at_async(self, path: str) -> tuple[Handle, str]:
        session = self.client._connect()
        return session.result() if session.done() else await asyncio.wrap_future(session), self._strip_protocol(path)

    # ---- names

    def info(self, path: str, **kwargs: Any) -> Info:
        return wait(operations.info(*self._at(path)))

    async def _info(self, path: str, **kwargs: Any) -> Info:
        return await in_loop(operations.info(*await self._at_async(path)))

    def ls(self, path: str, detail: bool = True, **kwargs: Any) -> list[Any]:
        return wait(operations.ls(*self._at(path), detail))

    async def _ls(self, path: str, detail: bool = True, **kwargs: Any) -> list[Any]:
        return await in_loop(operations.ls(*await self._at_async(path), detail))

    # The forms of these in fsspec take any error for a missing name.

    def exists(self, path: str, **kwargs: Any) -> bool:
        return wait(operations.kind(*self._at(path))) is not None

    async def _exists(self, path: str, **kwargs: Any) -> bool:
        return await in_loop(operations.kind(*await self._at_async(path))) is not None

    def isdir(self, path: str) -> bool:
        return wait(operations.kind(*self._at(path))) == "directory"

    async def _isdir(self, path: str) -> bool:
        return await in_loop(operations.kind(*await self._at_async(path))) == "directory"

    def isfile(self, path: str) -> bool:
        return wait(operations.kind(*self._at(path))) == "file"

    async def _isfile(self, path: str) -> bool:
        return await in_loop(operations.kind(*await self._at_async(path))) == "file"

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = _raise_unless_missing, **kwargs: Any) -> Any:
        return super().walk(path, maxdepth, topdown, on_error, **kwargs)

    def _walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = _raise_unless_missing, **kwargs: Any) -> Any:
        return super()._walk(path, maxdepth, topdown=topdown, on_error=on_error, **kwargs)

    def find(self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **kwargs: Any) -> Any:
        found = super().find(path, maxdepth, withdirs, detail, **kwargs)
        return wait(operations.follow_links(self.client._handle(), found)) if detail else found

    async def _find(self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **kwargs: Any) -> Any:
        found = await super()._find(path, maxdepth, withdirs, detail=detail, **kwargs)
        return await in_loop(operations.follow_links(self.client._handle(), found)) if detail else found

    def created(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path)["created"], timezone.utc)

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path)["mtime"], timezone.utc)

    def mkdir(self, path: str, create_parents: bool = True, **kwargs: Any) -> None:
        wait(operations.mkdir(*self._at(path), create_parents, False))

    async def _mkdir(self, path: str, create_parents: bool = True, **kwargs: Any) -> None:
        await in_loop(operations.mkdir(*await self._at_async(path), create_parents, False))

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        wait(operations.mkdir(*self._at(path), True, exist_ok))

    async def _makedirs(self, path: str, exist_ok: bool = False) -> None:
        await in_loop(operations.mkdir(*await self._at_async(path), True, exist_ok))

    def rmdir(self, path: str) -> None:
        wait(operations.rmdir(*self._at(path)))

    def rm_file(self, path: str) -> None:
        wait(operations.remove(*self._at(path), False))

    async def _rm_file(self, path: str, **kwargs: Any) -> None:
        await in_loop(operations.remove(*await self._at_async(path), False))

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        limited = maxdepth is not None
        names = self.expand_path(path, recursive=recursive and limited, maxdepth=maxdepth)
        wait(operations.remove_all(self.client._handle(), self._strip_protocol(names), recursive and not limited))

    async def _rm(self, path: Any, recursive: bool = False, batch_size: int | None = None, maxdepth: int | None = None, **kwargs: Any) -> None:
        limited = maxdepth is not None
        names = await self._expand_path(path, recursive=recursive and limited, maxdepth=maxdepth)
        handle, _ = await self._at_async("/")
        await in_loop(operations.remove_all(handle, self._strip_protocol(names), recursive and not limited))

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> None:
        """One name is renamed at once. Patterns, lists and moves between attachments copy, then remove."""
        if not isinstance(path1, list) and not isinstance(path2, list) and maxdepth is None and not has_magic(os.fspath(path1)):
            handle, source = self._at(path1)
            target = self._strip_protocol(path2)
            if source != target and (os.fspath(path2).endswith("/") or self.isdir(target)):
                target = f"{target}/{source.rpartition('/')[2]}"
            try:
                return wait(operations.rename(handle, source, target))
            except OSError as error:
                if error.errno != errno.EXDEV:
                    raise
        if path1 != path2:
            self._move_by_copy(path1, path2, recursive, maxdepth)

    def _move_by_copy(self, path1: Any, path2: Any, recursive: bool, maxdepth: int | None) -> None:
        """Removes only what it has copied. The form in fsspec also removes what lies below maxdepth, and copies that landed on a source."""
        plan = _CopyPlan(client=self.client)
        plan.pairs = []
        plan.copy(path1, path2, recursive=recursive, maxdepth=maxdepth)
        sources = {source for source, _ in plan.pairs}
        if len(sources | {target for _, target in plan.pairs}) < len(sources) + len(plan.pairs):
            raise OSError(errno.EINVAL, "the targets of a move must differ from each other and from its sources", str(path2))
        wait(operations.check_removal(self.client._handle(), sorted(sources)))
        for source, target in plan.pairs:
            self.cp_file(source, target)
        for source in sorted(sources, reverse=True):
            try:
                self.rm_file(source)
            except OSError as error:
                if error.errno != errno.ENOTEMPTY or maxdepth is None:
                    raise

    # ---- content

    def _open(self, path: str, mode: str = "rb", block_size: int | None = None, autocommit: bool = True, **kwargs: Any) -> Any:
        for name in kwargs.keys() & {"client", *SETTINGS}:
            if kwargs[name] in (None, self.client, self.storage_options.get(name)):
                continue
            if name in ACCESS_OPTIONS:
                raise TypeError(f"{name}: give that to the file system, not to open()")
            warn(f"open() ignores {name}: give that to the file system", stacklevel=3)
        if not autocommit and "r" not in mode:
            return _TransactionFile(path, mode, client=self.client, publish=True, parents=True)
        if "x" in mode or ("w" in mode and wait(operations.kind(*self._at(path), follow=False)) != "link"):
            return _file.buffered(_WholeFile(path, mode, client=self.client, publish=True, parents=True))
        return _file.open(path, mode, client=self.client, parents=True, one_state=True)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        return wait(operations.cat(*self._at(path), start, end))

    async def _cat_file(self, path: str, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        return await in_loop(operations.cat(*await self._at_async(path), start, end))

    def cat_ranges(self, paths: list[str], starts: Any, ends: Any, max_gap: int | None = None, on_error: str = "return",
                   **kwargs: Any) -> list[bytes | Exception]:
        if not isinstance(paths, list):
            raise TypeError("paths must be a list")
        starts, ends = (limit if isinstance(limit, Iterable) else [limit] * len(paths) for limit in (starts, ends))
        ranges = list(zip(paths, starts, ends, strict=True))
        results = wait_all((operations.cat(*self._at(path), start, end) for path, start, end in ranges), self.batch_size)
        for result in results:
            if on_error != "return" and isinstance(result, Exception):
                raise result
        return results

    def pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **kwargs: Any) -> None:
        if self._intrans:
            with self.open(path, "xb" if mode == "create" else "wb") as file:
                file.write(value)
        else:
            wait(operations.store(*self._at(path), [value], mode == "create"))

    async def _pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **kwargs: Any) -> None:
        await in_loop(operations.store(*await self._at_async(path), [value], mode == "create"))

    def cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        wait(operations.copy(*self._at(path1), self._strip_protocol(path2)))

    async def _cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        await in_loop(operations.copy(*await self._at_async(path1), self._strip_protocol(path2)))

    def put_file(self, lpath: str, rpath: str, callback: Any = DEFAULT_CALLBACK, mode: str = "overwrite", **kwargs: Any) -> None:
        if self._intrans:
            super().put_file(lpath, rpath, callback, **kwargs | ({} if mode == "overwrite" else {"mode": mode}))  # new in fsspec 2024.12
        else:
            handle, path = self._at(rpath)
            wait(operations.upload(handle, lpath, path, mode == "create", callback))

    async def _put_file(self, lpath: str, rpath: str, mode: str = "overwrite", callback: Any = DEFAULT_CALLBACK, **kwargs: Any) -> None:
        handle, path = await self._at_async(rpath)
        await in_loop(operations.upload(handle, lpath, path, mode == "create", callback))

    async def _get_file(self, rpath: str, lpath: str, callback: Any = DEFAULT_CALLBACK, **kwargs: Any) -> None:
        await in_loop(operations.download(*await self._at_async(rpath), lpath, callback))


class _CopyPlan(CurvineFileSystem):
    """Notes which name fsspec's copy() would copy to which."""

    cachable = False
    pairs: list[tuple[str, str]]

    def cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        self.pairs.append((self._strip_protocol(path1), self._strip_protocol(path2)))
