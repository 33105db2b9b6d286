# SPDX-License-Identifier: Apache-2.0
"""The fsspec file system for curvine:// and cv://."""
import asyncio
import difflib
import errno
import os
import re
import sys
from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from datetime import datetime, timezone
from functools import partial
from glob import has_magic
from typing import Any
from warnings import warn

from fsspec.asyn import AsyncFileSystem, get_loop
from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.compression import compr
from fsspec.core import get_compression
from fsspec.implementations.cache_mapper import HashCacheMapper
from fsspec.spec import AbstractFileSystem

from . import _client, _fs_file, _operations as operations
from ._client import Client, Counters
from ._drive import Operation, in_loop, in_order, wait, wait_all
from ._file import RawFile, log
from ._fs_file import CurvineFile
from ._native import UNLISTED, Handle
from ._operations import Attr, Info

Ahead = dict[str, list[Info] | Exception]  # listings by their directory

BATCH_SIZE = 64
TRANSFERS = 16  # files that get(), put() and copy() move at a time. Each holds a chunk in memory
RANGES_OF_OPEN = 8  # so many ranges of one file share an open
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


def _raise_first(results: Iterable[object], ignored: Any = ()) -> None:
    for result in results:
        if isinstance(result, Exception) and not isinstance(result, ignored):
            raise result


def _described(listing: list[tuple[str, Attr]], directory: str) -> list[Info]:
    """A listed directory may have the path of a mount point. Without its slash, the name still means what was listed."""
    entries = [operations.describe(name, attr) for name, attr in listing]
    if directory.startswith("/") and not operations.is_below_mount(directory):
        for entry in entries:
            if entry["type"] == "directory" and operations.is_below_mount(entry["name"]):
                entry["name"] = entry["name"][1:]
    return entries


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
        self.client = client or _client.shared(**settings)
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
        """a/b stays as it is, since callers expect listed names to begin with it. :/a/b becomes that if /a/b is below a mount."""
        if isinstance(path, list):
            return [cls._strip_protocol(p, config) for p in path]
        whole, text = operations.absolute(path, config).rstrip("/"), os.fsdecode(path)
        is_relative = whole.startswith(":") or not (text.startswith(("/", ":/")) or "://" in text)
        return (whole.removeprefix(":")[1:] if is_relative else whole) or "/"

    @classmethod
    def _parent(cls, path: str) -> str:
        return str(cls._strip_protocol(path).rpartition("/")[0] or "/")

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, bool]:
        return {"_has_default_url": True} if operations.is_default_url(path) else {}

    def counters(self) -> Counters:
        return self.client.counters()

    def _absolute(self, path: str) -> str:
        return self.client._absolute(path).rstrip("/") or "/"

    def _at(self, path: str) -> tuple[Handle, str]:
        return self.client._handle(), self._absolute(path)

    async def _at_async(self, path: str) -> tuple[Handle, str]:
        session = self.client._connect()
        return session.result() if session.done() else await asyncio.wrap_future(session), self._absolute(path)

    # ---- names

    def info(self, path: str, **kwargs: Any) -> Info:
        return wait(operations.info(*self._at(path), self._strip_protocol(path)))

    async def _info(self, path: str, **kwargs: Any) -> Info:
        return await in_loop(operations.info(*await self._at_async(path), self._strip_protocol(path)))

    def _list(self, handle: Handle, path: str, given: str, detail: bool, starts: dict[str, str] | None) -> Operation[list[Any]]:
        shown = self._strip_protocol(given)
        entries = _described((yield from operations.listing(handle, path, shown, (starts or {}).get(shown, ""))), shown)
        return entries if detail else [entry["name"] for entry in entries]

    def ls(self, path: str, detail: bool = True, _starts: dict[str, str] | None = None, _ahead: Ahead | None = None,
           **kwargs: Any) -> list[Any]:
        if _ahead and path in _ahead:
            if isinstance(entries := _ahead.pop(path), Exception):
                raise entries
            return entries
        return wait(self._list(*self._at(path), path, detail, _starts))

    async def _ls(self, path: str, detail: bool = True, _starts: dict[str, str] | None = None, **kwargs: Any) -> list[Any]:
        return await in_loop(self._list(*await self._at_async(path), path, detail, _starts))

    def _starts_of(self, pattern: str) -> dict[str, str]:
        """The directory in which a pattern begins, and how the matching names there begin."""
        directory, _, start = re.split(r"[*?[]", self._strip_protocol(pattern))[0].rpartition("/")
        return {directory or "/": start}

    def glob(self, path: str, maxdepth: int | None = None, **kwargs: Any) -> Any:
        return super().glob(self._from_root(path), maxdepth, _starts=self._starts_of(path), **kwargs)

    async def _glob(self, path: str, maxdepth: int | None = None, **kwargs: Any) -> Any:
        return await super()._glob(self._from_root(path), maxdepth, _starts=self._starts_of(path), **kwargs)

    def _from_root(self, pattern: str) -> str:
        """The names in the root begin with a slash."""
        return "/" + pattern if has_magic(pattern.partition("/")[0]) else pattern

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
        ahead = self._list_ahead(self._strip_protocol(path), maxdepth, kwargs.get("_starts") or {})
        found = super().find(path, maxdepth, withdirs, detail, _ahead=ahead, **kwargs)
        return wait(operations.follow_links(self.client._handle(), found)) if detail else found

    def _list_ahead(self, top: str, maxdepth: int | None, starts: dict[str, str]) -> Ahead:
        """Lists a tree for fsspec's walk, many directories at a time.

        It leaves to the walk the directories that the cluster has never listed, since the leader saves requests to their store if
        they come in order. It stops at the first error, which the walk then gets.
        """
        ahead: Ahead = {}
        handle, level, depth = self.client._handle(), [top], 0
        while level and (maxdepth is None or depth < maxdepth):
            names, level, depth = level, [], depth + 1
            listings = (operations.listing(handle, self._absolute(name), name, starts.get(name, "")) for name in names)
            with closing(in_order(listings, self.batch_size)) as results:
                for name, listing in zip(names, results):
                    if isinstance(listing, Exception):
                        return ahead | {name: listing}
                    entries = ahead[name] = _described(listing, name)
                    level += [entry["name"] for entry, (_, attr) in zip(entries, listing)
                              if entry["type"] == "directory" and not attr.flags & UNLISTED]
        return ahead

    def du(self, path: str, total: bool = True, maxdepth: int | None = None, withdirs: bool = False, **kwargs: Any) -> Any:
        """The form in fsspec looks each listed name up again."""
        sizes = {name: one["size"] for name, one in self.find(path, maxdepth, withdirs, detail=True, **kwargs).items()}
        return sum(sizes.values()) if total else sizes

    async def _find(self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **kwargs: Any) -> Any:
        found = await super()._find(path, maxdepth, withdirs, detail=detail, **kwargs)
        return await in_loop(operations.follow_links(self.client._handle(), found)) if detail else found

    def created(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path)["created"], timezone.utc)

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path)["mtime"], timezone.utc)

    def _make(self, handle: Handle, path: str, parents: bool) -> Operation[None]:
        """Only mkdir() asks for a top-level directory. Programs call makedirs() before each save."""
        return operations.mkdir(handle, path, parents and path.count("/") > 1, False)

    def mkdir(self, path: str, create_parents: bool = True, **kwargs: Any) -> None:
        wait(self._make(*self._at(path), create_parents))

    async def _mkdir(self, path: str, create_parents: bool = True, **kwargs: Any) -> None:
        await in_loop(self._make(*await self._at_async(path), create_parents))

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
        wait(operations.remove_all(self.client._handle(), list(map(self._absolute, names)), recursive and not limited))

    async def _rm(self, path: Any, recursive: bool = False, batch_size: int | None = None, maxdepth: int | None = None, **kwargs: Any) -> None:
        limited = maxdepth is not None
        names = await self._expand_path(path, recursive=recursive and limited, maxdepth=maxdepth)
        handle, _ = await self._at_async("/")
        await in_loop(operations.remove_all(handle, list(map(self._absolute, names)), recursive and not limited))

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> None:
        """One name is renamed at once. Patterns, lists and moves between attachments copy, then remove."""
        if not isinstance(path1, list) and not isinstance(path2, list) and maxdepth is None and not has_magic(os.fspath(path1)):
            handle, source = self._at(path1)
            target = self._absolute(path2)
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
        pairs = self._plan("copy", path1, path2, recursive=recursive, maxdepth=maxdepth)
        sources = {source for source, _ in pairs}
        places = {operations.in_namespace(path) for pair in pairs for path in pair}
        if len(places) < len(sources) + len(pairs):
            raise OSError(errno.EINVAL, "the targets of a move must differ from each other and from its sources", str(path2))
        wait(operations.check_removal(self.client._handle(), sorted(sources)))
        _raise_first(self._transfer(pairs, operations.copy))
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
        whole = "x" in mode or "w" in mode
        name = wait(operations.past_links(*self._at(path))) if "w" in mode else path
        raw = RawFile(name, mode, client=self.client, publish=whole, parents=True, one_state=not whole)
        return CurvineFile(self, self._strip_protocol(path), raw, block_size, autocommit or "r" in mode, **kwargs)

    def open(self, path: str, mode: str = "rb", block_size: int | None = None, cache_options: Any = None, compression: str | None = None,
             **kwargs: Any) -> Any:
        """The layers for text and compression tell the file how their with block has ended."""
        if "r" in mode:
            return super().open(path, mode, block_size, cache_options, compression, **kwargs)
        text = {name: kwargs.pop(name) for name in ("encoding", "errors", "newline") if name in kwargs and "b" not in mode}
        compression = get_compression(self._strip_protocol(path), compression)
        top = file = super().open(path, mode.replace("t", "").replace("b", "") + "b", block_size, cache_options, **kwargs)
        try:
            if compression:
                compressor = compr[compression](file, mode=mode[0])
                top = _fs_file.above(file, (file, compressor), _fs_file.Compressed(file, compressor))
            return top if "b" in mode else _fs_file.above(file, top, _fs_file.Text(top, **text))
        except BaseException:
            file.discard()
            raise

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        return wait(operations.cat(*self._at(path), start, end, may_block=True))

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise", **kwargs: Any) -> Any:
        paths = self.expand_path(path, recursive=recursive)
        start, end = kwargs.get("start"), kwargs.get("end")
        if not isinstance(path, list) and paths == [self._strip_protocol(path)]:
            return self.cat_file(paths[0], start, end)
        results = self.cat_ranges(paths, start, end, on_error="raise" if on_error == "raise" else "return")
        return {name: result for name, result in zip(paths, results) if on_error == "return" or isinstance(result, bytes)}

    async def _cat_file(self, path: str, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        return await in_loop(operations.cat(*await self._at_async(path), start, end))

    def cat_ranges(self, paths: list[str], starts: Any, ends: Any, max_gap: int | None = None, on_error: str = "return",
                   **kwargs: Any) -> list[bytes | Exception]:
        if not isinstance(paths, list):
            raise TypeError("paths must be a list")
        starts, ends = (limit if isinstance(limit, Iterable) else [limit] * len(paths) for limit in (starts, ends))
        ranges = list(zip(paths, starts, ends, strict=True))
        places: dict[str, list[int]] = {}
        for place, path in enumerate(paths):
            places.setdefault(path, []).append(place)
        groups = [group for many in places.values() for group in ([many] if len(many) >= RANGES_OF_OPEN else ([one] for one in many))]

        def read(group: list[int]) -> Operation[list[bytes]]:
            path, start, end = ranges[group[0]]
            if len(group) == 1:
                return [(yield from operations.cat(*self._at(path), start, end, may_block=len(groups) == 1))]
            return (yield from operations.cat_ranges(*self._at(path), [ranges[place][1:] for place in group]))

        self.client._handle()  # a failure to connect is not that of one range
        results: list[bytes | Exception] = [b""] * len(ranges)
        for group, parts in zip(groups, wait_all(map(read, groups), self.batch_size)):
            for at, place in enumerate(group):
                results[place] = parts if isinstance(parts, Exception) else parts[at]
        if on_error != "return":
            _raise_first(results)
        return results

    def pipe(self, path: Any, value: bytes | None = None, **kwargs: Any) -> None:
        if self._intrans or not isinstance(path, dict):
            return super().pipe(path, value, **kwargs)  # type: ignore[no-any-return]
        stores = (operations.store(*self._at(name), [data], kwargs.get("mode") == "create") for name, data in path.items())
        _raise_first(wait_all(stores, self.batch_size))

    def pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **kwargs: Any) -> None:
        if self._intrans:
            with self.open(path, "xb" if mode == "create" else "wb") as file:
                file.write(value)
        else:
            wait(operations.store(*self._at(path), [value], mode == "create"))

    async def _pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **kwargs: Any) -> None:
        await in_loop(operations.store(*await self._at_async(path), [value], mode == "create"))

    def cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        wait(operations.copy(*self._at(path1), self._absolute(path2)))

    async def _cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        await in_loop(operations.copy(*await self._at_async(path1), self._absolute(path2)))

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

    # ---- many files. The blocking forms of fsspec would take them one after the other.

    def _plan(self, method: str, *args: Any, **options: Any) -> list[tuple[str, str]]:
        plan = _Plan(client=self.client)
        plan.pairs = []
        getattr(AbstractFileSystem, method)(plan, *args, **options)
        return plan.pairs

    def _transfer(self, pairs: list[tuple[str, str]], move: Callable[[Handle, str, str], Operation[None]]) -> list[Exception | None]:
        handle = self.client._handle()
        is_ordered = len({target for _, target in pairs}) < len(pairs)  # then the last one must win
        return wait_all((move(handle, *pair) for pair in pairs), 1 if is_ordered else min(self.batch_size, TRANSFERS))

    def copy(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, on_error: str | None = None,
             **kwargs: Any) -> None:
        pairs = self._plan("copy", path1, path2, recursive=recursive, maxdepth=maxdepth)
        ignores = on_error == "ignore" or (on_error is None and recursive)
        results = self._transfer(pairs, operations.copy)
        _raise_first(result for (source, _), result in zip(pairs, results)
                     if not (ignores and isinstance(result, FileNotFoundError) and result.filename == source))

    def get(self, rpath: Any, lpath: Any, recursive: bool = False, callback: Any = DEFAULT_CALLBACK, maxdepth: int | None = None,
            **kwargs: Any) -> None:
        def download(handle: Handle, path: str, local: str) -> Operation[None]:
            with callback.branched(path, local) as child:
                yield from operations.download(handle, path, local, child)
            callback.relative_update(1)

        if hasattr(lpath, "write"):
            return self.get_file(rpath, lpath, callback)  # type: ignore[no-any-return]
        pairs = self._plan("get", rpath, lpath, recursive=recursive, maxdepth=maxdepth)
        callback.set_size(len(pairs))
        _raise_first(self._transfer(pairs, download))

    def put(self, lpath: Any, rpath: Any, recursive: bool = False, callback: Any = DEFAULT_CALLBACK, maxdepth: int | None = None,
            **kwargs: Any) -> None:
        def upload(handle: Handle, local: str, path: str) -> Operation[None]:
            with callback.branched(local, path) as child:
                yield from operations.upload(handle, local, path, kwargs.get("mode") == "create", child)
            callback.relative_update(1)

        self._refuse_failed_copies(lpath, rpath)
        if self._intrans:
            return super().put(lpath, rpath, recursive, callback, maxdepth, **kwargs)  # type: ignore[no-any-return]
        pairs = self._plan("put", lpath, rpath, recursive=recursive, maxdepth=maxdepth)
        callback.set_size(len(pairs))
        _raise_first(self._transfer(pairs, upload))

    def _refuse_failed_copies(self, lpath: Any, rpath: Any) -> None:
        """simplecache and filecache put their local copy however its with block has ended. Only its name tells such a copy.

        As in CurvineFile.close(), the exception that is being handled is the one sign of a failure. It may also be older than
        the file, so the refusal must raise. Raising that same exception keeps the program's handlers working.
        """
        if (error := sys.exc_info()[1]) is None:
            return
        pairs = zip(lpath, rpath) if isinstance(lpath, list) and isinstance(rpath, list) else [(lpath, rpath)]
        refused = {local: path for local, path in pairs if isinstance(local, str) and isinstance(path, str)
                   and os.path.basename(local) == HashCacheMapper()(path) and self.isfile(path)}
        for local, path in refused.items():
            with suppress(FileNotFoundError):
                os.remove(local)  # or the cache would serve it
            log.error("%s is not replaced, because a cache has closed it after %r. To save a file while an exception is handled, "
                      "open it without simplecache:: or filecache::", path, error)
        if refused:
            raise SystemExit(error.code or 1) if isinstance(error, SystemExit) else error


class _Plan(CurvineFileSystem):
    """Notes which name fsspec's copy(), get() or put() would copy to which."""

    cachable = False
    pairs: list[tuple[str, str]]

    def cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        self.pairs.append((self._absolute(path1), self._absolute(path2)))

    def get_file(self, rpath: str, lpath: str, **kwargs: Any) -> None:
        self.pairs.append((self._absolute(rpath), os.fspath(lpath)))

    def put_file(self, lpath: str, rpath: str, *args: Any, **kwargs: Any) -> None:
        self.pairs.append((lpath, self._absolute(rpath)))
