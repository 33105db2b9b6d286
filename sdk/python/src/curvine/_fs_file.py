# SPDX-License-Identifier: Apache-2.0
"""The files of the fsspec file system.

A new file is a *draft* until it gets its name. Wrappers such as fsspec.open(), gzip and pandas close their file in the same way after
a failure as after a success. The only sign is the exception that is being handled, so close() looks at that.
"""
import atexit
import gc
import io
import os
import sys
import threading
import time
import weakref
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from fsspec.caching import BaseCache
from fsspec.spec import AbstractBufferedFile

from . import _file, _operations as operations
from ._file import RawFile, log
from ._native import Request

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer, WriteableBuffer

ARROW_SECONDS = 1.0

_drafts: "weakref.WeakSet[CurvineFile]" = weakref.WeakSet()
_drafts_lock = threading.RLock()
_serves_arrow = False


class CurvineFile(AbstractBufferedFile):  # type: ignore[misc]
    """The library reads ahead and gathers writes, so block_size and cache_type change nothing."""

    def __init__(self, fs: Any, path: str, raw: RawFile, block_size: Any = None, autocommit: bool = True, **kwargs: Any) -> None:
        global _serves_arrow
        self.fs, self.path, self.name, self.mode, self.autocommit, self.kwargs = fs, path, raw.name, raw.mode, autocommit, kwargs
        self.blocksize = self.DEFAULT_BLOCK_SIZE if block_size in ("default", None) else block_size
        self._raw, self._io = raw, _file.buffered(raw)
        self._cache: Any = None
        self._is_draft = raw._unpublished
        self._has_failed = self._is_dropped = False
        self._at_exit: Request | None = None
        self._has_own_layer = False
        if raw._writes:
            _file.outlive(self._io, self)
        if "pyarrow" in sys.modules:
            _serves_arrow = True
        if self._is_draft:
            self._thread, self._earlier_error, self._flushed_in_error = threading.current_thread(), sys.exc_info()[1], False
            with _drafts_lock:
                _drafts.add(self)
        self.closed = False

    # ---- what fsspec's files have

    @property
    def loc(self) -> int:
        return self.tell()

    @loc.setter
    def loc(self, position: int) -> None:
        self.seek(position)

    @property
    def size(self) -> int:
        if self.closed:
            return self._raw._attr.size
        self._io.flush()
        return self._raw.size

    @property
    def details(self) -> Any:
        return operations.describe(self.path, self._raw._attr)

    @property
    def cache(self) -> Any:
        return self._cache or BaseCache(self.blocksize, self._fetch_range, self.size)

    @cache.setter
    def cache(self, cache: Any) -> None:
        """blockcache:// puts its own here."""
        self._cache = cache
        if cache is not None:
            self._own_io, position = self._io, self.tell()
            self._io = io.BufferedReader(_CachedRaw(cache, self.size))
            self._io.seek(position)

    def _fetch_range(self, start: int, end: int) -> bytes:
        return self._raw._read_at(start, max(end - start, 0))

    def __hash__(self) -> int:
        return id(self) if self._raw._writes else hash((self.path, self._raw._state))

    def __reduce__(self) -> tuple[Any, ...]:
        if self._raw._writes:
            raise TypeError(f"cannot pickle {self.name}: it is open for writing")
        return _reopen, (self.fs, ":" + operations.in_namespace(self.name), self.blocksize, self.tell(), self._raw._state)

    # ---- content

    def readable(self) -> bool:
        return self._raw._reads and not self.closed

    def writable(self) -> bool:
        return self._raw._writes and not self.closed

    def seekable(self) -> bool:
        return not self.closed

    def tell(self) -> int:
        return int(self._end if self.closed else self._io.tell())

    def seek(self, loc: int, whence: int = os.SEEK_SET) -> int:
        if loc < 0 and loc + (self.size if whence == os.SEEK_END else self.tell() if whence else 0) < 0:
            raise ValueError("cannot seek before the start of the file")
        return int(self._io.seek(int(loc), whence))

    def read(self, length: int | None = -1) -> bytes:
        length = -1 if length is None or length < 0 else int(length)
        if length > operations.CHUNK:  # the buffered layer would allocate all of it
            length = min(length, max(self.size - self.tell(), operations.CHUNK))
        data: bytes = self._io.read(length)
        return data

    def read1(self, length: int = -1) -> bytes:
        data: bytes = self._io.read1(length)
        return data

    def peek(self, length: int = 0) -> bytes:
        data: bytes = self._io.peek(length)
        return data

    def readinto(self, buffer: "WriteableBuffer") -> int:
        return int(self._io.readinto(buffer))

    def readline(self, size: int | None = -1) -> bytes:
        line: bytes = self._io.readline(size)
        return line

    def readlines(self, hint: int = -1) -> list[bytes]:
        return list(self._io.readlines(hint))

    def read_ranges(self, ranges: Iterable[tuple[int, "WriteableBuffer"]], /) -> list[int]:
        """See curvine.RawFile.read_ranges()."""
        self._io.flush()
        return self._raw.read_ranges(ranges)

    def write(self, data: "ReadableBuffer") -> int:
        if self.closed:
            raise ValueError("I/O operation on closed file")
        if self._at_exit is None:
            return int(self._io.write(data))
        try:
            return self._raw.write(data)
        except BaseException:
            self._has_failed = True
            self._at_exit.set_complete(False)
            raise

    def truncate(self, size: int | None = None) -> int:
        return int(self._io.truncate(size))

    def flush(self, force: bool = False) -> None:
        if self._is_draft and not self._has_own_layer:
            self._flushed_in_error = self._new_error() is not None
        self._io.flush()

    def fsync(self) -> None:
        self._io.fsync()

    # ---- the end

    def _new_error(self) -> BaseException | None:
        error = sys.exc_info()[1]
        return None if error is self._earlier_error else error

    def _is_fragment(self) -> bool:
        """A wrapper flushes before it closes. A bare close() may also be the program's own, in a handler: that keeps a new file."""
        if self._has_failed or (error := self._new_error()) is None:
            return self._has_failed or self._is_dropped_too_early()
        if not self._flushed_in_error and isinstance(error, (StopIteration, StopAsyncIteration)):
            return False
        if not self._flushed_in_error and not self._raw._replaces:
            return False
        say = log.info if self._flushed_in_error and self._raw._replaces else log.warning
        say("%s is not saved, because it was closed after %r. To save it anyway, call commit() on it", self.name, error)
        return True

    def _is_dropped_too_early(self) -> bool:
        """Nothing tells whether a program was done with the file that it drops. open(...).write(f()) drops it empty if f() raises."""
        if not self._is_dropped or not self._raw._replaces:
            return False
        if self.size:
            log.warning("%s is replaced by a file that was not closed. Only a with block keeps the old file after a failure", self.name)
        else:
            log.warning("%s is not replaced, because the new file was dropped while it was empty. Use a with block", self.name)
        return not self.size

    def close(self) -> None:
        if self.closed or getattr(self, "_unclosable", False):
            return
        if not self._is_draft or self._raw._pid != os.getpid():
            return self._finish()
        try:
            if self._is_fragment():
                self._raw._unpublished = False
            elif self._at_exit or not self.autocommit:
                self._io.flush()
                self._end, self._earlier_error, self.closed = self._io.tell(), None, True
                return self._at_exit.set_complete(True) if self._at_exit else None
        except BaseException:
            self.discard()
            raise
        self._finish()

    def _finish(self) -> None:
        try:
            if not self._raw.closed:
                self._end = self._io.tell() if self._raw._pid == os.getpid() else 0
                if self._raw._writes and not self._is_draft:
                    self._io.flush()
        finally:
            self._earlier_error, self.closed = None, True
            try:
                self._io.close()
            finally:
                self._raw.close()

    def _is_of_another_thread(self) -> bool:
        """All threads share the transaction of a file system. A log that one keeps open must not end with it."""
        return self._is_draft and not self.autocommit and not self.closed and self._thread is not threading.current_thread()

    def commit(self) -> None:
        """Close the file, and give it its name."""
        if self._is_of_another_thread():
            self.autocommit = True
        elif self._is_draft:
            self._finish()

    def discard(self) -> None:
        """Close the file without giving it its name. What was written in place stays."""
        if self._is_of_another_thread():
            self.autocommit = True
        elif self._is_draft or self.autocommit:
            self._raw._unpublished = False
            self._finish()

    def __exit__(self, kind: type[BaseException] | None, *rest: Any) -> None:
        self._has_failed |= kind is not None
        self.close()

    def __del__(self) -> None:
        if self.closed or self._raw.closed:
            return
        if self._at_exit:  # it stays open for the wrappers that are collected with it
            self._at_exit.set_complete(not self._has_failed)
        elif self.autocommit:
            self._dealloc_warn(self)
            self.close()
        else:
            self.discard()

    def _dealloc_warn(self, source: object) -> None:
        """The layers of io call this when their destructor is about to close the file."""
        self._is_dropped = True

    def _leave_to_exit(self) -> None:
        """Destructors of wrappers may still write, in any order. So from here on nothing is buffered, and the library publishes last."""
        raw = self._raw
        if raw._pid != os.getpid() or raw._file is None or not raw._unpublished or not self.autocommit:
            return
        try:
            if self._thread.is_alive() and self._thread is not threading.main_thread():
                raise OSError("its thread is still running")
            self._io.flush()
            if raw._error:
                raise raw._error
            self._at_exit = raw._publish_request(raw._file)
            self._at_exit.run_at_exit(self._io)
            if _drain_wrappers(self, self):
                self._at_exit.set_complete(not self._has_failed)
        except Exception as error:
            log.error("%s was not closed, and is not saved: %s", self.name, error)
            raw._unpublished = False
            self._has_failed = True
            if self._at_exit:
                self._at_exit.set_complete(False)


def _drain_wrappers(inner: object, file: CurvineFile) -> bool:
    """Python may never run their destructors, and that of gzip fails while Python ends. Returns whether there are any."""
    holders = gc.get_referrers(inner)
    if attributes := [holder for holder in holders if isinstance(holder, dict)]:
        holders += [one for one in gc.get_referrers(*attributes) if isinstance(one, io.IOBase)]
    wrappers = [one for one in holders if isinstance(one, (io.TextIOWrapper, io.BufferedIOBase))]
    for wrapper in wrappers:
        _drain_wrappers(wrapper, file)
    for wrapper in wrappers:
        with suppress(ValueError):  # it is detached
            if isinstance(wrapper, io.TextIOWrapper) and wrapper.buffer is file:
                wrapper.reconfigure(write_through=True)  # later handlers of atexit may still log to it
            else:
                wrapper.close()
    return bool(wrappers)


def _reopen(fs: Any, path: str, block_size: int, position: int, state: tuple[int, int]) -> Any:
    file = fs.open(path, "rb", block_size=block_size)
    file._raw._expect_state(state)
    file.seek(position)
    return file


@atexit.register
def _leave_drafts_to_exit() -> None:
    with _drafts_lock:
        drafts = list(_drafts)
    for file in drafts:
        file._leave_to_exit()


def _other_threads_run() -> bool:
    for task in set(os.listdir("/proc/self/task")) - {str(threading.get_native_id())}:
        with suppress(OSError), open(f"/proc/self/task/{task}/stat", "rb") as stat:
            if stat.read().rpartition(b") ")[2].startswith((b"R", b"D")):
                return True
    return False


@atexit.register
def _await_arrow() -> None:
    """After a scan has returned, pyarrow's threads drop our files and bytes. One that does so while Python ends hangs or aborts it."""
    deadline, quiet = time.monotonic() + ARROW_SECONDS, 0
    while _serves_arrow and quiet < 2 and time.monotonic() < deadline:
        time.sleep(0.002)
        quiet = 0 if _other_threads_run() else quiet + 1


def _after_fork() -> None:
    global _drafts_lock
    _drafts_lock = threading.RLock()


os.register_at_fork(after_in_child=_after_fork)


class _CachedRaw(io.RawIOBase):
    """Reads through one of fsspec's caches."""

    def __init__(self, cache: Any, size: int) -> None:
        self._cache, self._size, self._position = cache, size, 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        self._position = offset + (0, self._position, self._size)[whence]
        return self._position

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        view = memoryview(buffer)
        data = self._cache._fetch(self._position, min(self._position + len(view), self._size))
        view[:len(data)] = data
        self._position += len(data)
        return len(data)


class _Layer(io.IOBase):
    """The top layer of a file that is being written. It tells the file how the writing has ended."""

    _file: CurvineFile

    def commit(self) -> None:
        self._file._earlier_error = sys.exc_info()[1]
        self.close()
        self._file.commit()

    def __exit__(self, kind: type[BaseException] | None, *rest: Any) -> None:
        self._file._has_failed |= kind is not None
        self.close()


class Compressed(_Layer, io.BufferedIOBase):
    """Compresses into a file, and closes that, too. fsspec's compressors leave that to a destructor, which cannot raise."""

    def __init__(self, file: CurvineFile, compressor: Any) -> None:
        self._file, self._compressor = file, compressor

    def __getattr__(self, name: str) -> Any:
        return getattr(self._compressor, name)

    def writable(self) -> bool:
        return True

    def write(self, data: "ReadableBuffer", /) -> int:
        return int(self._compressor.write(data))

    def tell(self) -> int:
        return int(self._compressor.tell())

    def flush(self) -> None:
        if not self._compressor.closed:
            self._compressor.flush()

    def close(self) -> None:
        with self._file:
            try:
                self._compressor.close()
            finally:
                super().close()


class Text(_Layer, io.TextIOWrapper):
    pass


def above(file: CurvineFile, inner: object, outer: Any) -> Any:
    """Makes outer the top layer of a file that is being written."""
    outer._file, file._has_own_layer = file, True
    _file.outlive(inner, outer)
    return outer
