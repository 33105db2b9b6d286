# SPDX-License-Identifier: Apache-2.0
"""Makes the methods of a connector act on the cluster's own path where an attachment has mode fs."""
import asyncio
import errno
import functools
import inspect
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from glob import has_magic
from itertools import takewhile
from typing import Any

from fsspec.spec import AbstractFileSystem

from ._operations import CHUNK
from .fs import CurvineFileSystem

# Where each has its path. fsspec builds its other methods from these.
METHODS = dict.fromkeys(("info", "ls", "find", "exists", "isdir", "isfile", "modified", "created", "checksum", "mkdir", "makedirs", "rmdir",
                         "rm", "rm_file", "touch", "cat_file", "pipe_file", "get_file", "cp_file", "mv_file"), 0) | {"put_file": 1}
# With how many of their first arguments are paths. Some connectors take a shortcut for these, past the methods above.
SHORTCUTS = {"mv": 2, "cat_ranges": 1, "ukey": 1}
# These would change an object in the store, in a way that the cluster has no call for.
REFUSED = dict.fromkeys(("chmod", "chown", "put_tags", "set_replication", "setxattr", "setxattrs"), 1) | {"merge": 2}


def names_for(connector: type) -> list[str]:
    """The methods of this class that routed() must wrap."""
    own = {name.lstrip("_") for kind in connector.__mro__ if kind.__module__ not in ("fsspec.spec", "fsspec.asyn")
           for name in vars(kind)}
    return [*METHODS, *(name for name in SHORTCUTS | REFUSED if name in own)]


def _renamed(value: Any, ours: str, theirs: str) -> Any:
    """The result of info, ls or find, with the connector's names."""
    if isinstance(value, str):
        return theirs + value.removeprefix(ours)
    if isinstance(value, list):
        return [_renamed(item, ours, theirs) for item in value]
    if "name" in value:
        return value | {"name": _renamed(value["name"], ours, theirs)}
    return {_renamed(name, ours, theirs): _renamed(info, ours, theirs) for name, info in value.items()}


@contextmanager
def written_whole(fs: Any, path: str) -> Iterator[Any]:
    """A plain open() of a connector would store what was written before an exception."""
    file = fs._open(fs._strip_protocol(path), "wb", autocommit=False)
    try:
        with file:
            yield file
    except BaseException:
        file.discard()
        raise
    file.commit()


def _copy(fs: Any, source: str, target: str, moves: bool) -> None:
    if fs.isdir(source):
        return
    with fs.open(source, "rb") as reader, written_whole(fs, target) as writer:
        shutil.copyfileobj(reader, writer, CHUNK)
    if moves and fs._strip_protocol(source) != fs._strip_protocol(target):
        fs.rm_file(source)


def refuse_conditions(path: str, options: dict[str, Any]) -> None:
    """The cluster has neither the versions nor the ETags of the store."""
    for name, value in options.items():
        if value and (name.startswith(("If", "if_")) or name in ("version_id", "generation")):
            raise NotImplementedError(f"{path} is attached in mode fs, which has no {name}")


def _blocking(fs: Any) -> Any:
    return type(fs)(*fs.storage_args, **fs.storage_options | {"asynchronous": False}) if getattr(fs, "asynchronous", False) else fs


def _above(fs: Any, name: str, path: str, options: dict[str, Any]) -> Callable[[], Any] | None:
    """For a directory above attachments in mode fs. The store may lack the names that lead to them, and has an old state of their trees."""
    if name == "rm" and has_magic(path := fs._strip_protocol(path)):
        path = "/".join(takewhile(lambda part: not has_magic(part), path.split("/")))
    if name not in ("info", "ls", "find", "exists", "isdir", "rm", "rmdir") or not (names := fs._names_to_own(path)):
        return None
    top = fs._strip_protocol(path).rstrip("/")
    if name == "find" and options.get("prefix") and not any(one.startswith(options["prefix"].split("/")[0]) or not one for one in names):
        return None
    if name in ("rm", "rmdir") or (name == "find" and "" in names):
        raise OSError(errno.EBUSY, "a directory below is attached in mode fs: name the directories one by one", path)

    def directory(at: str) -> dict[str, Any]:
        return {"name": at, "type": "directory", "size": 0}

    def entries() -> dict[str, Any]:
        found = {f"{top}/{one}": directory(f"{top}/{one}") for one in names if one}
        with suppress(FileNotFoundError):
            found |= {info["name"].rstrip("/"): info for info in _blocking(fs)._ls_of_store(top)}
        return {at: info for at, info in sorted(found.items()) if at != top}

    def find() -> Any:
        depth, withdirs = options.get("maxdepth"), bool(options.get("withdirs"))
        found = {top: directory(top)} if withdirs else {}
        for at, info in entries().items():
            if info["type"] != "directory" or withdirs:
                found[at] = info
            if info["type"] == "directory" and depth != 1:
                deeper = {"maxdepth": depth and depth - 1, "withdirs": withdirs, "detail": True}
                here = _above(fs, name, at, deeper)  # through fsspec, each level would hold a thread of a small pool
                found |= here() if here else _blocking(fs).find(at, **deeper)
        found = {at: found[at] for at in sorted(found) if f"{at}/".startswith(f"{top}/{options.get('prefix') or ''}")}
        return found if options.get("detail") else list(found)

    if not any(names):
        return None
    if name == "ls":
        return lambda: list(entries().values() if options.get("detail") else entries())
    return find if name == "find" else lambda: directory(top) if name == "info" else True


def _other_work(fs: Any, name: str, leading: list[Any], options: dict[str, Any]) -> Callable[[], Any] | None:
    """For SHORTCUTS and REFUSED."""
    paths = [path for one in leading for path in (one if isinstance(one, (list, tuple, set)) else [one])]
    ours = [path for path in paths if fs._own_path(path)]
    if (name == "mv" or options.get("recursive")) and paths and paths[0] not in ours:
        _above(fs, "rm", paths[0], options)
    if not ours:
        return None
    if name in REFUSED:
        raise NotImplementedError(f"{ours[0]} is attached in mode fs, which has no {name}")
    if fs._scheme == "webhdfs":  # it renames whole trees
        options["recursive"] = True
    method = getattr(AbstractFileSystem, name)
    known = inspect.signature(method).parameters.keys() - {"kwargs"}
    return lambda: method(_blocking(fs), *leading, **{n: v for n, v in options.items() if n in known})


def _work(fs: Any, name: str, call: inspect.BoundArguments) -> Callable[[], Any] | None:
    """What to do in place of the connector's method; None: nothing."""
    call.apply_defaults()
    given = list(call.arguments.items())[1:]
    count = 2 if name in ("pipe_file", "put_file", "get_file", "cp_file", "mv_file") else 1
    count = SHORTCUTS.get(name) or REFUSED.get(name) or count
    leading, options = [value for _, value in given[:count]], dict(given[count:]) | call.kwargs
    if name not in METHODS:
        hands_on = given[0][0] == "args"  # to fsspec's own method
        return None if hands_on and name in SHORTCUTS else _other_work(fs, name, leading, options)
    path = leading[METHODS[name]]
    if name in ("cp_file", "mv_file"):
        return (lambda: _copy(_blocking(fs), path, leading[1], name == "mv_file")) if any(map(fs._own_path, leading)) else None
    if name in ("mkdir", "makedirs"):  # in a bucket they never fail for a directory that is there
        name, options = "makedirs", {"exist_ok": True}
    method = getattr(CurvineFileSystem, name)
    if isinstance(path, (list, tuple, set)):
        for one in path:
            if not fs._own_path(one):
                _above(fs, name, one, options)  # refuse before anything is removed
        return (lambda: [_blocking(fs).rm(one, options.get("recursive")) for one in path]) if any(map(fs._own_path, path)) else None
    if not (ours := fs._own_path(path)):
        return _above(fs, name, path, options)
    leading[METHODS[name]] = ours
    refuse_conditions(path, options)
    if options.get("overwrite") is False:  # of adlfs
        options["mode"] = "create"
    known = inspect.signature(method).parameters.keys() - {"kwargs"}

    def work() -> Any:
        result = method(fs._own_files(), *leading, **{n: v for n, v in options.items() if n in known and v is not None})
        if name == "find" and options.get("prefix"):
            found = [one for one in result if one.startswith(f"{ours}/{options['prefix']}")]
            result = {one: result[one] for one in found} if isinstance(result, dict) else found
        return _renamed(result, ours, fs._strip_protocol(path).rstrip("/")) if name in ("info", "ls", "find") else result
    return work


def routed(name: str, usual: Any, blocking: bool) -> Any:
    """usual is the connector's form of the method name."""
    signature = inspect.signature(usual)

    @functools.wraps(usual)
    def method(fs: Any, *args: Any, **kwargs: Any) -> Any:
        work = _work(fs, name, signature.bind(fs, *args, **kwargs))
        return work() if work else usual(fs, *args, **kwargs)

    @functools.wraps(usual)
    async def coroutine(fs: Any, *args: Any, **kwargs: Any) -> Any:
        work = _work(fs, name, signature.bind(fs, *args, **kwargs))
        return await (asyncio.to_thread(work) if work else usual(fs, *args, **kwargs))

    return method if blocking else coroutine
