# SPDX-License-Identifier: Apache-2.0
"""Makes fsspec read the URLs of stores through the cache: install("s3"), or CURVINE_URLS=s3 in the environment.

The file system of such a scheme is a subclass of its usual connector. That still lists, writes, and says which object a URL names.
"""
import asyncio
import bisect
import functools
import inspect
import os
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any

import fsspec.asyn
from fsspec.registry import known_implementations
from fsspec.spec import AbstractBufferedFile, AbstractFileSystem

from . import _client, _objects, _routed
from ._client import Client, UrlCounters
from ._late_file import LateFile
from ._operations import CHUNK, Info
from ._service import WithService
from .fs import CurvineFileSystem

__all__ = ["counters", "install"]

SCHEMES = (("s3", "s3a"), ("gs", "gcs"), ("az", "abfs", "abfss"), ("oss",), ("cos", "cosn"), ("webhdfs",))
LINE_BYTES = 16 << 10  # readline() reads so much at a time

_installed: set[tuple[str, ...]] = set()
_making = threading.RLock()
_reader = _client.default
_trusts_listings = False
_own_listings: ContextVar[Any] = ContextVar("listings", default=None)
_shared_looks: ContextVar[dict[str, asyncio.Future[Any]] | None] = ContextVar("looks", default=None)

if not hasattr(fsspec.asyn, "reset_after_fork"):  # with an older fsspec, a forked loader would wait for its parent's event loop
    os.register_at_fork(after_in_child=fsspec.asyn.reset_lock)


def install(*schemes: str, client: Client | None = None, trust_listings: bool = False) -> None:
    """For file systems that are made from now on. Without schemes: s3.

    Each open asks the store which object is there. With trust_listings, a listing that the connector has cached will do.
    """
    global _reader, _trusts_listings
    families = [_family(scheme.strip()) for scheme in schemes or ("s3",)]
    _reader, _trusts_listings = client or _client.default, trust_listings
    _installed.update(families)
    AbstractFileSystem.__new__ = staticmethod(_new)
    for family in families:
        name = _known_name(family)
        if name in fsspec.registry or known_implementations[name]["class"].partition(".")[0] in sys.modules:
            fsspec.get_filesystem_class(name).clear_instance_cache()


def _new(kind: Any, /, *args: Any, **options: Any) -> Any:
    """Makes our subclass in place of a usual connector. Many programs name that class, and never ask fsspec's registry."""
    protocols = kind.protocol if isinstance(kind.protocol, (tuple, list)) else [kind.protocol]
    for family in _installed:
        with suppress(ImportError):
            if set(protocols) & set(family) and kind is fsspec.get_filesystem_class(_known_name(family)):
                return object.__new__(__getattr__(family[0]))
    return object.__new__(kind)


def counters() -> UrlCounters:
    return _reader.url_counters()


def _family(scheme: str) -> tuple[str, ...]:
    for family in SCHEMES:
        if scheme in family:
            return family
    raise ValueError(f"cannot read {scheme}:// through the cache: expected one of {', '.join(family[0] for family in SCHEMES)}")


def _known_name(family: tuple[str, ...]) -> str:
    for name in family:
        if name in fsspec.registry or name in known_implementations:
            return name
    raise ValueError(f"fsspec has no connector for {family[0]}://")


def _is_plain(info: Info) -> bool:
    """Google unpacks an object with this encoding for its readers."""
    return bool(info["type"] == "file" and info.get("contentEncoding") != "gzip")


@contextmanager
def _asking_store(wanted: bool = True) -> Iterator[None]:
    """Meanwhile the connector sees none of its listings. Other threads and later calls still have them."""
    token = _own_listings.set({} if wanted else None)
    try:
        yield
    finally:
        _own_listings.reset(token)


class _Cached(WithService):
    """Comes before the connector's class."""

    _scheme: str

    def __init__(self, *args: Any, curvine_client: Client | None = None, **options: Any) -> None:
        self._given_client = curvine_client
        super().__init__(*args, **options)

    @property
    def dircache(self) -> Any:
        return self._listings if (own := _own_listings.get()) is None else own

    @dircache.setter
    def dircache(self, listings: Any) -> None:
        self._listings = listings

    @property
    def _curvine(self) -> Client:
        return self._given_client or _reader

    def _store_url(self: Any, path: str) -> str:
        name = self._strip_protocol(path)
        if self._scheme == "webhdfs":
            name = self.url.split("/")[2] + name
        elif account := self._store_service.account:
            container, _, key = name.lstrip("/").partition("/")
            name = f"{container}@{account}/{key}"
        return f"{self._scheme}://{name.lstrip('/')}"

    def _route(self, path: str) -> tuple[int, str]:
        return self._curvine._urls().route(self._store_url(path), self._store_service.endpoint)

    def _names_to_own(self, path: str) -> set[str]:
        """The names in this directory that lead to attachments in mode fs; "" for those that the key does not reach."""
        names = self._curvine._urls().below(self._store_url(path), self._store_service.endpoint)
        return set(names.split("/")[:-1])

    def _ls_of_store(self: Any, path: str) -> Any:
        usual: Any = super()
        self.invalidate_cache(path)
        return fsspec.asyn.sync(self.loop, usual._ls, path, detail=True) if self.async_impl else usual.ls(path, detail=True)

    def _own_path(self, path: str) -> str | None:
        route, ours = self._route(path)
        return CurvineFileSystem._strip_protocol(":" + ours) if route == _objects.PATH else None

    def _own_files(self) -> CurvineFileSystem:
        return CurvineFileSystem(client=self._curvine)

    def _cached_path(self: Any, path: str, options: dict[str, Any]) -> str | None:
        """The cache has no older versions."""
        route, ours = self._route(path)
        if route != _objects.CACHE or options.get("version_id") or options.get("generation") or "?versionid=" in ours.lower():
            return None
        return str(ours)

    def _look(self: Any, path: str) -> Info:
        self.invalidate_cache(path)
        self.invalidate_cache(self._parent(path))
        return dict(self.info(path))

    def _is_listed(self: Any, path: str) -> bool:
        """Does a listing of the connector have this file? In an unsorted one we may miss it."""
        name, listing = self._strip_protocol(path), self.dircache.get(self._parent(path)) or []
        at = bisect.bisect_left(listing, name, key=lambda info: info["name"])
        return at < len(listing) and listing[at]["name"] == name and _is_plain(listing[at])

    def _open(self, path: str, mode: str = "rb", *args: Any, **options: Any) -> Any:
        if ours := self._own_path(path):
            _routed.refuse_conditions(path, options)
            return self._own_files()._open(ours, mode, autocommit=options.get("autocommit", True))
        cached = self._cached_path(path, options) if mode == "rb" else None
        open_now = functools.partial(self._open_now, cached, path, mode, *args, **options)
        if cached and not _trusts_listings and self._is_listed(path):
            return LateFile(self, path, LINE_BYTES, open_now)
        return open_now()

    def _open_now(self, cached: str | None, path: str, mode: str, /, *args: Any, **options: Any) -> Any:
        with _asking_store(bool(cached) and not _trusts_listings):
            file = super()._open(path, mode, *args, **options)  # type: ignore[misc]
            plain = cached and isinstance(file, AbstractBufferedFile) and _is_plain(file.details)
        if cached and plain:
            file.cache = _objects.FileCache(self._curvine, cached, _objects.identity_of(file.details), file.cache, lambda: self._look(path))
            file.blocksize = LINE_BYTES
        return file

    async def open_async(self, path: str, *args: Any, **options: Any) -> Any:
        if self._own_path(path):
            raise NotImplementedError(f"{path} is attached in mode fs, which has no open_async: use open or _cat_file")
        return await super().open_async(path, *args, **options)  # type: ignore[misc]


def _download(client: Client, path: str, info: Info, local: str, callback: Any) -> bool:
    identity = _objects.identity_of(info)
    source = client._urls().open(path, *identity)
    callback.set_size(identity.size)
    os.makedirs(os.path.dirname(local) or ".", exist_ok=True)
    with open(local, "wb") as target:
        for start in range(0, identity.size, CHUNK):
            if (data := source.read(start, min(CHUNK, identity.size - start))) is None:
                callback.absolute_update(0)
                return False
            callback.relative_update(target.write(data))
    return True


async def _info_now(fs: Any, path: str) -> Any:
    async def look() -> Any:
        with _asking_store(not _trusts_listings):
            return await fs._info(path)

    if (looks := _shared_looks.get()) is None:
        return await look()
    if path not in looks:
        looks[path] = asyncio.ensure_future(look())
    return await looks[path]


def _looking_once(usual: Any) -> Any:
    """_cat_ranges(). All ranges of an object share one request for its identity, like the reads of an open file."""
    @functools.wraps(usual)
    async def method(*args: Any, **kwargs: Any) -> Any:
        token = _shared_looks.set({})
        try:
            return await usual(*args, **kwargs)
        finally:
            _shared_looks.reset(token)
    return method


def _through_cache(usual: Any, downloads: bool) -> Any:
    """_cat_file() or _get_file(), which open no file. The connector repeats all of a call that the cache could not finish."""
    signature = inspect.signature(usual)

    @functools.wraps(usual)
    async def method(fs: Any, *args: Any, **kwargs: Any) -> Any:
        given = signature.bind(fs, *args, **kwargs).arguments | kwargs
        _, path, *rest = given.values()
        cached = None if _objects.falls_back.get() else fs._cached_path(path, given)
        if cached and _is_plain(info := await _info_now(fs, path)):
            if not downloads:
                identity = _objects.identity_of(info)
                data = await asyncio.to_thread(_objects.read, fs._curvine, cached, identity, given.get("start"), given.get("end"))
                if data is not None:
                    return data
            elif isinstance(rest[0], str) and not os.path.isdir(rest[0]):
                if await asyncio.to_thread(_download, fs._curvine, cached, info, rest[0], given.get("callback") or fsspec.Callback()):
                    return None
        return await usual(fs, *args, **kwargs)
    return method


def _subclass(scheme: str, usual: Any) -> Any:
    members: dict[str, Any] = {"_scheme": scheme, "__module__": __name__}
    for name in _routed.names_for(usual):
        method, coroutine = getattr(usual, name, None), getattr(usual, "_" + name, None)
        if is_async := inspect.iscoroutinefunction(coroutine):
            inner = _through_cache(coroutine, name == "get_file") if name in ("cat_file", "get_file") else coroutine
            members["_" + name] = _routed.routed(name, inner, blocking=False)
        if method and not (is_async and method is getattr(AbstractFileSystem, name, None)):  # else fsspec derives it from the coroutine
            members[name] = _routed.routed(name, method, blocking=True)
    if inspect.iscoroutinefunction(getattr(usual, "_cat_ranges", None)):
        members["_cat_ranges"] = _looking_once(members.get("_cat_ranges") or usual._cat_ranges)
    return type(usual)(scheme, (_Cached, usual), members)


def __getattr__(scheme: str) -> Any:
    """curvine.urls.s3 and its like are made at their first use, also by pickle. So no connector is imported in vain."""
    if all(scheme != family[0] for family in SCHEMES):
        raise AttributeError(f"module {__name__!r} has no attribute {scheme!r}")
    with _making:
        if scheme not in globals():
            globals()[scheme] = _subclass(scheme, fsspec.get_filesystem_class(_known_name(_family(scheme))))
        return globals()[scheme]


def file_system(url: str, client: Client | None, options: dict[str, Any]) -> Any:
    """That of one URL, whether or not its scheme is installed."""
    kind = __getattr__(_family(url.partition("://")[0])[0])
    return kind(**kind._get_kwargs_from_urls(url) | options, curvine_client=client)
