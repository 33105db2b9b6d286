# SPDX-License-Identifier: Apache-2.0
"""Open files: the raw one, and Python's buffered and text layers over it."""
import errno
import io
import logging
import operator
import os
import threading
import weakref
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeVar, overload

from . import _client, _native as native, _operations as operations, _ranges
from ._client import Client
from ._drive import wait
from ._native import Request
from ._operations import CHUNK

if TYPE_CHECKING:
    from _typeshed import OpenBinaryMode, OpenTextMode, ReadableBuffer, WriteableBuffer

T = TypeVar("T")
Path = str | bytes | os.PathLike[str]
BUFFER_SIZE = 64 << 10
FLAGS = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "x": os.O_CREAT | os.O_EXCL, "a": os.O_CREAT | os.O_APPEND}
log = logging.getLogger("curvine")


def _parse(mode: str) -> tuple[str, bool]:
    """The letter of FLAGS, and whether there is a plus."""
    letter = "".join(c for c in mode if c not in "bt+")
    if letter not in FLAGS or len(set(mode)) != len(mode) or {"b", "t"} <= set(mode):
        raise ValueError(f"invalid mode: {mode!r}")
    return letter, "+" in mode


class Extent(NamedTuple):
    """length bytes of the content from offset on lie in fd from fd_offset on."""

    offset: int
    length: int
    fd: int
    fd_offset: int


class RawFile(io.RawIOBase):
    """An open file without a buffer. Reads and writes are complete: a short read means the end of the file.

    After a failed write, every later write, fsync() and close() raises that error again.
    """

    _file: native.File | None = None
    _has_extents = False

    def __init__(self, path: Path, mode: str = "rb", *, client: Client | None = None, publish: bool = False,
                 parents: bool = False, one_state: bool = False) -> None:
        letter, plus = _parse(mode)
        if publish and letter not in "wx":
            raise ValueError(f"publish needs a new file, with mode w or x, not {mode!r}")
        self._client = client or _client.default
        self.name = self._client._absolute(path)
        self.mode = letter + "b" + "+" * plus
        self._reads, self._writes = letter == "r" or plus, letter != "r" or plus
        self._unpublished, self._parents = publish, parents
        self._one_state = one_state
        self._read_flags = os.O_RDONLY | native.ONE_STATE * one_state
        self._error: OSError | None = None
        self._pid, self._lock = os.getpid(), threading.RLock()
        self._handle = self._client._handle()

        flags = FLAGS[letter] | (os.O_RDWR if plus else os.O_WRONLY if self._writes else self._read_flags)
        if publish:
            there = wait(operations.kind(self._handle, self.name, follow=False))  # refuse before the work is done
            if there == "directory" or (there and letter == "x"):
                raise operations.error(errno.EEXIST if letter == "x" else errno.EISDIR, self.name)
            self._replaces = bool(there)
            request = operations.draft_request(self._handle, self.name, parents)
        elif letter == "r":
            request = Request(self._handle, native.OPEN, self.name, flags=flags)
        else:
            request = Request(self._handle, native.CREATE, self.name, flags=flags, mode=0o666, umask=operations.umask(),
                              path_flags=native.PARENTS * parents)
        self._attr = attr = operations.Attr(*self._run(request).attr())
        self._inode, self._state = attr.inode, (attr.size, attr.mtime_ns)
        self._position = request.file.size() if letter == "a" else 0
        self._file = request.file

    def readable(self) -> bool:
        return self._reads

    def writable(self) -> bool:
        return self._writes

    def seekable(self) -> bool:
        return True

    @property
    def size(self) -> int:
        with self._locked():
            return self._open_file().size()

    def extents(self) -> list[Extent]:
        """Cache the file on this host, and say where O_DIRECT readers find it. The descriptors are valid until close()."""
        with self._locked():
            self._has_extents = True
            return [Extent(*extent) for extent in self._open_file(self._reads, "reading").extents()]

    def tell(self) -> int:
        return self.seek(0, os.SEEK_CUR)

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise ValueError(f"invalid whence: {whence}")
        with self._locked():
            file = self._open_file()
            position = operator.index(offset) + (file.size() if whence == os.SEEK_END else self._position if whence else 0)
            if not 0 <= position < 1 << 63:
                raise operations.error(errno.EINVAL, self.name)
            self._position = position
            return position

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        ours = self._pid == os.getpid()  # the usual case spares two calls, which take a twentieth of a read of 256 KiB
        with self._lock if ours else self._locked():
            file = self._file if ours and self._reads and self._file else self._open_file(self._reads, "reading")
            done = file.readinto_at_hand(buffer, self._position)
            if done is None:
                [done] = self.read_ranges([(self._position, buffer)])
            self._position += done
            return done

    def read_ranges(self, ranges: Iterable[tuple[int, "WriteableBuffer"]], /) -> list[int]:
        """Fill each buffer from its offset on, in parallel. Returns the counts, which are short only at the end of the file.

        It does not move the position. Threads may call it at the same time.
        """
        return self._positional(lambda handle, file: _ranges.read_into(handle, file, ranges))

    def _read_at(self, offset: int, length: int) -> bytes:
        """A length far beyond the end takes no memory."""
        def read(handle: native.Handle, file: native.File) -> bytes:
            return _ranges.read(handle, file, [(offset, min(length, max(file.size() - offset, 0) or BUFFER_SIZE))])[0]

        return self._positional(read)

    def _positional(self, read: Callable[[native.Handle, native.File], T]) -> T:
        try:
            with self._locked():
                file, handle = self._open_file(self._reads, "reading"), self._handle
                if self._writes:  # its close() waits for the release, so no read may be under way
                    return read(handle, file)
            return read(handle, file)
        except OSError as error:
            if error.errno:
                error.filename = self.name
            raise

    def read(self, size: int | None = -1, /) -> bytes:
        if size is None or size < 0:
            return self.readall()
        with self._locked():
            data = self._open_file(self._reads, "reading").read_at_hand(size, self._position)
            if data is None:
                return self._read_on(size)
            self._position += len(data)
            return data

    def readall(self) -> bytes:
        with self._locked():
            return self._read_on(1 << 62)

    def _read_on(self, size: int) -> bytes:
        """Only a file that grows meanwhile has a second part."""
        parts, position = [], self._position
        while size and (part := self._read_at(position, size)):
            parts.append(part)
            position, size = position + len(part), size - len(part)
        self._position = position
        return b"".join(parts)

    def write(self, buffer: "ReadableBuffer", /) -> int:
        with self._locked(), _ranges.bytes_of(buffer) as view:
            file = self._open_file(self._writes, "writing")
            done = 0
            while done < len(view):
                with view[done:done + CHUNK] as part:
                    done += self._change(Request(self._handle, native.WRITE, file=file, offset=self._position + done, buffer=part))
            self._position = file.size() if "a" in self.mode else self._position + done
            return done

    def truncate(self, size: int | None = None, /) -> int:
        with self._locked():
            file = self._open_file(self._writes, "writing")
            size = self._position if size is None else operator.index(size)
            if not 0 <= size < 1 << 63:
                raise operations.error(errno.EINVAL, self.name)
            self._change(Request(self._handle, native.SETATTR, file=file, valid=native.SET_SIZE, size=size))
            return size

    def fsync(self) -> None:
        """Make all that was written survive a power cut."""
        with self._locked():
            file = self._open_file()
            self._change(Request(self._handle, native.FSYNC, file=file))

    def discard(self) -> None:
        """Close the file without publishing it."""
        self._unpublished = False
        RawFile.close(self)

    def close(self) -> None:
        with self._locked():
            file, self._file = self._file, None
            super().close()
            if file is None or self._pid != os.getpid():
                return
            if not self._writes and not self._has_extents:
                file.close_later()
                del self._handle
                return
            try:
                if self._unpublished:
                    self._change(self._publish_request(file))
            finally:
                try:
                    self._run(Request(self._handle, native.RELEASE, file=file))
                except OSError as error:
                    self._failed(error)
                    raise self._error or error
                finally:
                    del self._handle
            if self._error and self._error.errno != errno.ECANCELED:  # that must not hide a KeyboardInterrupt
                raise self._error

    def _publish_request(self, file: native.File) -> Request:
        return operations.publish_request(self._handle, self.name, file, "x" in self.mode, self._parents)

    def __exit__(self, kind: type[BaseException] | None, *rest: Any) -> None:
        if kind:
            self._unpublished = False
        self.close()

    def __del__(self) -> None:
        if self._file is not None:
            self._dealloc_warn(self)
            self.close()

    def _dealloc_warn(self, source: object) -> None:
        """The layers of io call this when their destructor is about to close the file."""
        if self._file is not None and self._unpublished and os.getpid() == self._pid:
            log.error("%s was not closed, so it is not published", self.name)
        self._unpublished = False

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        return _reduce(self, self, 0)

    def _locked(self) -> "threading.RLock":
        """A thread of the parent may have held the lock at the fork."""
        return self._lock if self._pid == os.getpid() else threading.RLock()

    def _open_file(self, allowed: bool = True, purpose: str = "") -> native.File:
        if self._file is None or self.closed:
            raise ValueError("I/O operation on closed file")
        if not allowed:
            raise io.UnsupportedOperation(f"{self.name} is not open for {purpose}")
        if self._pid != os.getpid():
            if self._writes:
                raise OSError(errno.EBADF, "this file was opened for writing before fork() and belongs to the parent", self.name)
            self._handle = self._client._handle()
            request = self._run(Request(self._handle, native.OPEN, inode=self._inode, flags=self._read_flags))
            attr = operations.Attr(*request.attr())
            self._expect_state((attr.size, attr.mtime_ns))
            self._file = request.file
            self._lock, self._pid = threading.RLock(), os.getpid()
        return self._file

    def _expect_state(self, state: tuple[int, int]) -> None:
        """Another process continues the stream."""
        if self._one_state and state != self._state:
            raise OSError(errno.ESTALE, "the file has changed since another process opened it: open it again", self.name)

    def _run(self, request: Request) -> Request:
        try:
            request.run()
            request.result()
        except OSError as error:
            error.filename = self.name
            raise
        return request

    def _change(self, request: Request) -> int:
        if self._error:
            raise self._error
        try:
            return self._run(request).result()
        except OSError as error:
            self._failed(error)
            raise
        except BaseException:
            if self._unpublished and request.path is None:  # nobody knows how much was written
                self._error = OSError(errno.ECANCELED, "a write was interrupted, so the file is not published", self.name)
            raise

    def _failed(self, error: OSError) -> None:
        """Log it, too: the destructor of a wrapper may swallow the exception."""
        if self._error is None:
            self._error = type(error)(error.errno, error.strerror, self.name)
            if self._writes:
                log.error("writing failed: %s", self._error)


class _Layer(io.IOBase):
    """What the buffered and text layers add to those of io."""

    _raw: RawFile

    @property
    def size(self) -> int:
        self.flush()
        return self._raw.size

    def fsync(self) -> None:
        self.flush()
        self._raw.fsync()

    def discard(self) -> None:
        self._raw._unpublished = False
        self.close()


def _exit(self: _Layer, kind: type[BaseException] | None, *rest: Any) -> None:
    if kind:
        self._raw._unpublished = False
    self.close()


def _reduce(file: io.IOBase, raw: RawFile, buffering: int) -> tuple[Any, ...]:
    if raw._writes:
        raise TypeError(f"cannot pickle {raw.name}: it is open for writing")
    return _reopen, (raw._client, ":" + operations.in_namespace(raw.name), buffering, file.tell(), raw._one_state, raw._state)


def _reopen(client: Client, path: str, buffering: int, position: int, one_state: bool = False,
            state: tuple[int, int] | None = None) -> Any:
    file = open(path, "rb", buffering, client=client, one_state=one_state)
    if state:
        getattr(file, "_raw", file)._expect_state(state)
    file.seek(position)
    return file


class Reader(io.BufferedReader, _Layer):
    def read_ranges(self, ranges: Iterable[tuple[int, "WriteableBuffer"]], /) -> list[int]:
        """See RawFile.read_ranges()."""
        return self._raw.read_ranges(ranges)

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        return _reduce(self, self._raw, -1)


class Writer(io.BufferedWriter, _Layer):
    __exit__ = _exit


class Random(io.BufferedRandom, _Layer):
    __exit__ = _exit


class Text(io.TextIOWrapper, _Layer):
    __exit__ = _exit


def outlive(inner: object, outer: object) -> None:
    """The garbage collector must not close the inner layer of a writer before the outer one has flushed."""
    weakref.finalize(outer, id, inner).atexit = False


def _stack(outer: Any, inner: object, raw: RawFile) -> Any:
    outer._raw = raw
    if raw._writes:
        outlive(inner, outer)
    return outer


def buffered(raw: RawFile, size: int = BUFFER_SIZE) -> Any:
    layer = Reader if not raw._writes else Random if raw._reads else Writer
    return _stack(layer(raw, size), raw, raw)


@overload
def open(path: Path, mode: "OpenTextMode" = ..., buffering: int = ..., encoding: str | None = ..., errors: str | None = ...,
         newline: str | None = ..., *, client: Client | None = ..., publish: bool = ..., parents: bool = ...,
         one_state: bool = ...) -> Text:
    ...


@overload
def open(path: Path, mode: "OpenBinaryMode", buffering: Literal[0], *, client: Client | None = ..., publish: bool = ...,
         parents: bool = ..., one_state: bool = ...) -> RawFile:
    ...


@overload
def open(path: Path, mode: str, buffering: int = ..., encoding: str | None = ..., errors: str | None = ...,
         newline: str | None = ..., *, client: Client | None = ..., publish: bool = ..., parents: bool = ...,
         one_state: bool = ...) -> Any:
    ...


def open(path: Path, mode: str = "r", buffering: int = -1, encoding: str | None = None, errors: str | None = None,
         newline: str | None = None, *, client: Client | None = None, publish: bool = False, parents: bool = False,
         one_state: bool = False) -> Any:
    """Open a file of the cluster, like the built-in open().

    publish: the file appears whole when it is closed, and not at all after an exception in its with block.
    parents: make the missing directories above a new file.
    one_state: with mode r, reads raise ESTALE after somebody has overwritten or truncated the file.
    """
    _parse(mode)
    if "b" in mode and (encoding, errors, newline) != (None, None, None):
        raise ValueError("binary mode takes no encoding, errors or newline")
    if "b" not in mode:
        if buffering == 0:
            raise ValueError("text cannot be unbuffered")
        io.TextIOWrapper(io.BytesIO(), encoding, errors, newline)  # refuse bad arguments before the file is truncated
    raw = RawFile(path, mode, client=client, publish=publish, parents=parents, one_state=one_state)
    if buffering == 0:
        return raw
    buffer = buffered(raw, buffering if buffering > 1 else BUFFER_SIZE)
    if "b" in mode:
        return buffer
    text = _stack(Text(buffer, encoding, errors, newline, line_buffering=buffering == 1), buffer, raw)
    text.mode = mode
    return text
