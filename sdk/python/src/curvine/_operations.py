# SPDX-License-Identifier: Apache-2.0
"""What is done by path, written once for blocking and asynchronous calls (see _drive). Paths here come from absolute()."""
import errno
import os
import stat
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, TypeVar
from warnings import warn

from . import _native as native, _ranges
from ._drive import Operation
from ._native import File, Handle, Request

T = TypeVar("T")
Info = dict[str, Any]
PROTOCOLS = ("curvine", "cv")
CHUNK = 16 << 20  # the most that one request moves: each has its own deadline
TICKET_MAX = 256 << 20  # but a ticket serves only one request
SYMLINKS_MAX = 40
KINDS = {stat.S_IFREG: "file", stat.S_IFDIR: "directory", stat.S_IFLNK: "link"}
SMALL = 64 << 10  # a whole file up to this size takes one request


class Attr(NamedTuple):
    inode: int
    size: int
    mode: int
    uid: int
    gid: int
    version: int
    mtime_ns: int
    btime_ns: int
    flags: int


class Ticket(NamedTuple):
    """See curvine_reread.h. If that of the directory has no bytes, nothing is checked."""

    file: memoryview
    directory: memoryview
    only: bool = False  # raise BlockingIOError instead of a request to the master


def is_url_of_store(path: str | bytes | os.PathLike[str]) -> bool:
    scheme, found, _ = os.fsdecode(path).partition("://")
    return bool(found) and scheme.isalnum() and scheme not in PROTOCOLS


def is_default_url(text: str) -> bool:
    return any(f"{text}/".startswith(f"{scheme}://default/") for scheme in PROTOCOLS)


def default_is_root(config: str | None) -> bool:
    """In the Rust project named Curvine, cv://default/ is the root. A TOML file shows that a program comes from there."""
    file = config or os.environ.get("CURVINE_CONFIG") or os.environ.get("CURVINE_CONF_FILE", "")
    return file.endswith(".toml")


def absolute(path: str | bytes | os.PathLike[str], config: str | None = None) -> str:
    """cv://a/b, cv:///a/b, :/a/b, a/b and /a/b are all /a/b. A directory that is named ":" is /:.

    Only /a/b may mean a file below a mount of this host. If there is such a mount, the others become :/a/b.
    config is the client's file, which decides what cv://default/ means.
    """
    text = os.fsdecode(path)
    if text.startswith("/"):
        return "/" + text.lstrip("/")
    if text.startswith(":/"):
        text = text[1:]
    scheme, found, rest = text.partition("://")
    if found and "/" not in scheme:
        if scheme not in PROTOCOLS:
            raise ValueError(f"not a path of Curvine: {text}")
        if is_default_url(text) and default_is_root(config):
            rest = rest.removeprefix("default")
        elif is_default_url(text):
            warn("without a TOML file, cv://default/x is the path /default/x: write cv:///x or cv:///default/x", stacklevel=2)
        text = rest
    text = "/" + text.lstrip("/")
    return ":" + text if is_below_mount(text) else text


def is_below_mount(path: str) -> bool:
    """False also if the mount's file has the same path in the namespace."""
    return (native.mount_path(path) or path).rstrip("/") != path.rstrip("/")


def in_namespace(path: str) -> str:
    """For another host, or for a call that knows no mounts. It does not check whether the path is ambiguous."""
    return path[1:] if path.startswith(":") else native.mount_path(path) or path


def error(number: int, path: str) -> OSError:
    return OSError(number, os.strerror(number), path)


def umask() -> int:
    """os.umask() would change it under the feet of other threads."""
    with open("/proc/self/status", "rb") as status:
        return next((int(line.split()[1], 8) for line in status if line.startswith(b"Umask:")), 0o022)


def ask(request: Request) -> Operation[Request]:
    yield request
    return request


# ---- names


def attr(handle: Handle, path: str, follow: bool = True) -> Operation[Attr]:
    request = yield from ask(Request(handle, native.GETATTR, path, path_flags=native.FOLLOW if follow else 0))
    return Attr(*request.attr())


def kind(handle: Handle, path: str, follow: bool = True) -> Operation[str | None]:
    """None if there is no such name. Trouble is no answer: it raises."""
    try:
        return _kind((yield from attr(handle, path, follow)))
    except (FileNotFoundError, NotADirectoryError):
        return None


def past_links(handle: Handle, path: str) -> Operation[str]:
    """The name that a write to this path would change."""
    for _ in range(SYMLINKS_MAX):
        if (yield from kind(handle, path, follow=False)) != "link":
            return path
        target = os.fsdecode((yield from ask(Request(handle, native.READLINK, path))).data())
        path = ":" + os.path.join(os.path.dirname(in_namespace(path)), target)
    raise error(errno.ELOOP, path)


def _kind(a: Attr) -> str:
    return KINDS.get(stat.S_IFMT(a.mode), "other")


def describe(name: str, a: Attr) -> Info:
    return {"name": name, "type": _kind(a), "size": 0 if stat.S_ISDIR(a.mode) else a.size, "mode": a.mode, "uid": a.uid, "gid": a.gid,
            "ino": a.inode, "version": a.version, "mtime": a.mtime_ns / 1e9, "created": a.btime_ns / 1e9}


def info(handle: Handle, path: str, shown: str) -> Operation[Info]:
    return describe(shown, (yield from attr(handle, path)))


def _entries(handle: Handle, path: str, shown: str | None = None, prefix: str = "") -> Operation[list[tuple[str, Attr]]]:
    """The names that begin with prefix, each after shown, which defaults to the path."""
    entries: list[tuple[str, Attr]] = []
    start, first = (shown or path).rstrip("/"), os.fsencode(prefix)
    after: str | bytes = (first[:-1] + bytes([first[-1] - 1]).strip(b"\0")).ljust(255 * (first[-1] > 1), b"\xff")[:255] if first else ""
    end, of_prefix = False, len(after) == 255
    while not end:
        request = Request(handle, native.READDIR, path, path_flags=native.FOLLOW, name=after, max=1024 if of_prefix else 512, size=256 << 10,
                          flags=native.LIST_ATTRS | native.LIST_PREFIX * of_prefix)
        page, end = (yield from ask(request)).page()
        of_prefix = False
        for after, fields in page:
            if after.startswith(prefix):
                entries.append((f"{start}/{after}", Attr(*fields)))
            elif os.fsencode(after) > first:
                return entries
    return entries


def listing(handle: Handle, path: str, shown: str | None = None, prefix: str = "") -> Operation[list[tuple[str, Attr]]]:
    """That of a file has the file itself."""
    try:
        return (yield from _entries(handle, path, shown, prefix))
    except NotADirectoryError:
        return [(shown or path, (yield from attr(handle, path)))]


def ls(handle: Handle, path: str, detail: bool) -> Operation[list[Any]]:
    return [describe(name, a) if detail else name for name, a in (yield from listing(handle, path))]


def follow_links(handle: Handle, found: dict[str, Info]) -> Operation[dict[str, Info]]:
    """Describes the symlinks that lead to files as those. pyarrow silently leaves all other types out of a table."""
    for name in [name for name, one in found.items() if one.get("type") == "link"]:
        try:
            target = yield from info(handle, absolute(name), name)
            found[name] = target | {"islink": True} if target["type"] == "file" else found[name]
        except OSError as refusal:
            if refusal.errno not in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EACCES):
                raise
    return found


def files_below(handle: Handle, path: str, each: Callable[[str, int], object]) -> Operation[None]:
    """Call each(path, size) for the regular files of a tree, sorted by name in each directory. Symlinks count if they lead to one."""
    for name, a in (yield from _entries(handle, path)):
        if stat.S_ISDIR(a.mode):
            yield from files_below(handle, name, each)
        elif stat.S_ISREG(a.mode):
            each(name, a.size)
        elif stat.S_ISLNK(a.mode) and stat.S_ISREG((a := (yield from attr(handle, name))).mode):
            each(name, a.size)


def mkdir(handle: Handle, path: str, parents: bool, exist_ok: bool) -> Operation[None]:
    """With parents, it makes no top-level directory in a cluster that has attachments."""
    try:
        if path == "/":
            raise error(errno.EEXIST, path)
        yield Request(handle, native.MKDIR, path, path_flags=native.PARENTS if parents else 0, mode=0o777, umask=umask())
    except OSError:  # a directory that exists may also give EROFS or EACCES
        if not exist_ok or (yield from kind(handle, path)) != "directory":
            raise


def rmdir(handle: Handle, path: str) -> Operation[None]:
    yield Request(handle, native.RMDIR, path)


def _remove_below(handle: Handle, path: str) -> Operation[bool]:
    """The master empties the directory. False: the rest has to be removed name by name, which also tells which name fails."""
    end = False
    try:
        while not end:
            _, end = (yield from ask(Request(handle, native.REMOVE_BELOW, path))).page()
    except TimeoutError:
        raise
    except OSError:
        return False
    return True


def _check_name(path: str) -> None:
    if path == "/" or path.rpartition("/")[2] in (".", ".."):
        raise error(errno.EINVAL, path)


def _check_below(handle: Handle, path: str, mode: int) -> Operation[None]:
    for name, a in (yield from _entries(handle, path)):
        try:
            if stat.S_ISDIR(a.mode) or mode & stat.S_ISVTX:
                yield Request(handle, native.REMOVE_CHECK, name)
            if stat.S_ISDIR(a.mode):
                yield from _check_below(handle, name, a.mode)
        except FileNotFoundError:
            pass


def check_removal(handle: Handle, paths: list[str]) -> Operation[None]:
    """Raise what removing these trees would raise, as far as the master knows that beforehand."""
    for path in paths:
        _check_name(path)
        yield Request(handle, native.REMOVE_CHECK, path)
        if os.geteuid() and stat.S_ISDIR(mode := (yield from attr(handle, path, follow=False)).mode):
            yield from _check_below(handle, path, mode)


def remove_all(handle: Handle, paths: list[str], recursive: bool) -> Operation[None]:
    """Check all, then remove them from the last to the first."""
    if recursive or len(paths) > 1:
        yield from check_removal(handle, paths)
    for path in reversed(paths):
        yield from remove(handle, path, recursive)


def remove(handle: Handle, path: str, recursive: bool) -> Operation[None]:
    """Never follows a symlink, and never enters an attachment. Without recursive, a directory must be empty."""
    _check_name(path)
    if (yield from kind(handle, path, follow=False)) != "directory":
        yield Request(handle, native.UNLINK, path)
        return
    try:
        return (yield from rmdir(handle, path))
    except OSError as refusal:
        if not recursive or refusal.errno != errno.ENOTEMPTY:
            raise
    if not (yield from _remove_below(handle, path)):
        for name, a in (yield from _entries(handle, path)):
            if stat.S_ISDIR(a.mode):
                yield from remove(handle, name, True)
            else:
                yield Request(handle, native.UNLINK, name)
    yield from rmdir(handle, path)


def rename(handle: Handle, source: str, target: str) -> Operation[None]:
    yield Request(handle, native.RENAME, source, path2=target, path_flags=native.PARENTS, umask=umask())


def sync(handle: Handle, directory: str) -> Operation[None]:
    yield Request(handle, native.FSYNC, directory, path_flags=native.FOLLOW)


# ---- content


def _closing(handle: Handle, file: File, operation: Operation[T]) -> Operation[T]:
    try:
        result = yield from operation
    except GeneratorExit:
        raise
    except BaseException:
        try:
            yield Request(handle, native.RELEASE, file=file)
        except OSError:  # the first error is the cause
            pass
        raise
    yield Request(handle, native.RELEASE, file=file)
    return result


def _reading(handle: Handle, path: str, use: Callable[[File], Operation[T]]) -> Operation[T]:
    file = (yield from ask(Request(handle, native.OPEN, path, flags=os.O_RDONLY | native.ONE_STATE))).file
    try:
        return (yield from use(file))
    except OSError as failure:
        failure.filename = failure.filename or path
        raise
    finally:
        file.close_later()


def draft_request(handle: Handle, path: str, parents: bool) -> Request:
    return Request(handle, native.CREATE, path, flags=os.O_RDWR, mode=0o666, umask=umask(),
                   path_flags=native.UNNAMED | (native.PARENTS | native.PREFIXES) * parents)


def publish_request(handle: Handle, path: str, file: File, exclusive: bool, parents: bool, path_flags: int = 0) -> Request:
    return Request(handle, native.PUBLISH, path, file=file, flags=native.IF_ABSENT if exclusive else native.ALWAYS, umask=umask(),
                   path_flags=path_flags | native.KEEP_RIGHTS | (native.PARENTS | native.PREFIXES) * parents)


def _publishing(handle: Handle, path: str, exclusive: bool, fill: Callable[[File], Operation[None]], path_flags: int = 0) -> Operation[None]:
    def fill_and_publish() -> Operation[None]:
        yield from fill(file)
        yield publish_request(handle, path, file, exclusive, True, path_flags)

    file = (yield from ask(draft_request(handle, path, True))).file
    yield from _closing(handle, file, fill_and_publish())


def _read(handle: Handle, file: File, start: int, end: int, take: Callable[[bytes], object]) -> Operation[None]:
    while start < end:
        data = (yield from ask(Request(handle, native.READ, file=file, offset=start, length=min(end - start, CHUNK)))).data()
        if not data:
            break
        take(data)
        start += len(data)


def _write(handle: Handle, file: File, offset: int, data: bytes | memoryview) -> Operation[int]:
    view = _ranges.bytes_of(data)
    while view:
        count = (yield from ask(Request(handle, native.WRITE, file=file, offset=offset, buffer=view[:CHUNK]))).result()
        view, offset = view[count:], offset + count
    return offset


def _bounds(start: int | None, end: int | None, size: int) -> tuple[int, int]:
    first, last, _ = slice(start, end).indices(size)
    return first, max(last - first, 0)


def cat_ranges(handle: Handle, path: str, ranges: list[tuple[int | None, int | None]]) -> Operation[list[bytes]]:
    """Blocks while it reads."""
    def read(file: File) -> Operation[list[bytes]]:
        size = file.size()
        yield from ()
        return _ranges.read(handle, file, (_bounds(start, end, size) for start, end in ranges))

    return _reading(handle, path, read)


def cat(handle: Handle, path: str, start: int | None, end: int | None, expected: int = SMALL,
        ticket: Ticket | None = None, may_block: bool = False) -> Operation[bytes]:
    """start and end count as in a slice. Without end, up to the expected number of bytes take one request."""
    offset = start or 0
    length = max(expected, 1) if end is None else end - offset
    if 0 <= offset < 1 << 62 and 0 < length <= (TICKET_MAX if ticket else CHUNK):
        request = (Request(handle, native.GET, path, offset=offset, length=length, buffer=ticket.file,
                           flags=native.WITH_TICKET | native.TICKET_ONLY * ticket.only, shared_name=ticket.directory) if ticket else
                   Request(handle, native.GET, path, offset=offset, length=length, flags=native.KEEP_SMALL))
        yield request
        data = request.data()
        if end is not None or len(data) < length or Attr(*request.attr()).size == offset + length:
            return data
        if ticket and expected == SMALL and Attr(*request.attr()).size > SMALL:
            return (yield from cat(handle, path, start, end, Attr(*request.attr()).size, ticket))
    if may_block:
        return (yield from cat_ranges(handle, path, [(start, end)]))[0]
    return (yield from _reading(handle, path, lambda file: _ranges.read_in_steps(handle, file, *_bounds(start, end, file.size()))))


def store(handle: Handle, path: str, chunks: Iterable[bytes | memoryview], exclusive: bool, path_flags: int = 0) -> Operation[None]:
    def fill(file: File) -> Operation[None]:
        offset = 0
        for chunk in chunks:
            offset = yield from _write(handle, file, offset, chunk)

    return _publishing(handle, path, exclusive, fill, path_flags)


def upload(handle: Handle, local: str, path: str, exclusive: bool, callback: Any) -> Operation[None]:
    def chunks() -> Iterable[bytes]:
        while chunk := source.read(CHUNK):
            yield chunk
            callback.relative_update(len(chunk))

    if os.path.isdir(local):
        return (yield from mkdir(handle, path, parents=True, exist_ok=True))
    with open(local, "rb") as source:
        callback.set_size(os.fstat(source.fileno()).st_size)
        yield from store(handle, path, chunks(), exclusive)


def download(handle: Handle, path: str, local: str, callback: Any) -> Operation[None]:
    def save(file: File) -> Operation[None]:
        callback.set_size(file.size())
        os.makedirs(os.path.dirname(local) or ".", exist_ok=True)
        with open(local, "wb") as target:
            yield from _read(handle, file, 0, file.size(), lambda data: callback.relative_update(target.write(data)))

    if (yield from kind(handle, path)) == "directory":
        os.makedirs(local, exist_ok=True)
    else:
        yield from _reading(handle, path, save)


def copy(handle: Handle, source: str, target: str) -> Operation[None]:
    def pump(reader: File, writer: File) -> Operation[None]:
        offset = 0
        while length := min(max(reader.size() - offset, 0), CHUNK):
            data = (yield from ask(Request(handle, native.READ, file=reader, offset=offset, length=length))).data()
            if not data:
                break
            offset = yield from _write(handle, writer, offset, data)

    if (yield from kind(handle, source)) == "directory":
        yield from mkdir(handle, target, parents=True, exist_ok=True)
    else:
        yield from _reading(handle, source, lambda reader: _publishing(handle, target, False, lambda writer: pump(reader, writer)))
