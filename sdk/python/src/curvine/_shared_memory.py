# SPDX-License-Identifier: Apache-2.0
"""Memory that a dataset shares with its loader processes.

A thousand datasets get their *blocks* from a few large *segments*, because each segment needs a descriptor, and a forkserver passes
only 252. A page of a segment takes memory only once it is written.
"""
import mmap
import os
import threading
import weakref
from multiprocessing.reduction import DupFd, ForkingPickler
from typing import Any

from ._native import memory_file

FIRST_SEGMENT = 64 << 20


class _Segment:
    def __init__(self, fd: int) -> None:
        weakref.finalize(self, os.close, fd).atexit = False
        self.fd, self.map, self.used = fd, mmap.mmap(fd, 0), 0


def _new_segment(size: int) -> _Segment:
    fd = memory_file()
    os.ftruncate(fd, size)
    return _Segment(fd)


class _Allocator:
    def __init__(self) -> None:
        self.forget()

    def forget(self) -> None:
        """A forked child must not hand out its parent's free space."""
        self.lock = threading.RLock()
        self.latest: weakref.ref[_Segment] | None = None

    def take(self, size: int) -> tuple[_Segment, int]:
        size = -(-size // mmap.PAGESIZE) * mmap.PAGESIZE
        with self.lock:
            segment = self.latest() if self.latest else None
            if not segment or segment.used + size > len(segment.map):
                segment = _new_segment(max(size, 2 * len(segment.map) if segment else FIRST_SEGMENT))
                self.latest = weakref.ref(segment)
            segment.used += size
            return segment, segment.used - size


_allocator = _Allocator()
os.register_at_fork(after_in_child=_allocator.forget)


def _give_back(segment: _Segment, offset: int, size: int, owner: int) -> None:
    if owner == os.getpid():
        segment.map.madvise(mmap.MADV_REMOVE, offset, size)


class Block:
    """Zeros at first. multiprocessing passes the memory itself, and any other pickle or copy gets its own.

    A block that is only a cache becomes zeros again in all processes when its maker drops it, and a copy of it is empty.
    """

    def __init__(self, size: int, is_cache: bool = False, content: bytes = b"") -> None:
        self._attach(*_allocator.take(size), size, is_cache)
        self.view[:len(content)] = content
        if is_cache and size:
            weakref.finalize(self, _give_back, self._segment, self._offset, size, os.getpid()).atexit = False

    def _attach(self, segment: _Segment, offset: int, size: int, is_cache: bool) -> "Block":
        self._segment, self._offset, self._is_cache = segment, offset, is_cache
        self.view = memoryview(segment.map)[offset:offset + size]
        return self

    @property
    def numbers(self) -> "memoryview[int]":
        return self.view.cast("q")

    def __reduce__(self) -> tuple[Any, ...]:
        return Block, (len(self.view), self._is_cache, b"" if self._is_cache else bytes(self.view).rstrip(b"\0"))


def _receive_segment(passed: Any) -> _Segment:
    return _Segment(passed.detach())


def _receive_block(*fields: Any) -> Block:
    return Block.__new__(Block)._attach(*fields)


ForkingPickler.register(_Segment, lambda segment: (_receive_segment, (DupFd(segment.fd),)))
ForkingPickler.register(Block, lambda block: (_receive_block, (block._segment, block._offset, len(block.view), block._is_cache)))
