# SPDX-License-Identifier: Apache-2.0
"""The one way to read an open file: many ranges at once, straight into the caller's buffers.

Threads copy the pieces that this host has at hand. The caller's thread requests the others, so only it ever waits, and a signal
can end the call.
"""
import os
import threading
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from typing import TYPE_CHECKING, NamedTuple

from . import _native as native
from ._drive import Operation, in_order, wait
from ._native import File, Handle, Request

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer, WriteableBuffer

PIECE = 4 << 20
ROUND = 256 << 20  # after so many bytes, look again at what is at hand
BYTES_IN_FLIGHT = 64 << 20
REQUESTS_MAX = 64
THREADS_MAX = 8
THREAD_BYTES = 8 << 20  # starting a thread for less does not pay


class _Piece(NamedTuple):
    number: int  # of its range
    start: int  # in that range
    offset: int
    view: memoryview


def bytes_of(buffer: "ReadableBuffer") -> memoryview:
    view = memoryview(buffer)
    return view.cast("B") if view.nbytes else memoryview(bytearray())


def _request(handle: Handle, file: File, offset: int, view: memoryview) -> Operation[int]:
    request = Request(handle, native.READ, file=file, offset=offset, buffer=view)
    yield request
    return request.result()


def _copy_at_hand(file: File, pieces: list[_Piece], size: int) -> list[int | None]:
    counts: list[int | None] = [None] * len(pieces)
    todo = list(reversed(range(len(pieces))))

    def copy() -> None:
        with suppress(IndexError):
            while True:
                at = todo.pop()
                counts[at] = file.readinto_at_hand(pieces[at].view, pieces[at].offset)

    threads = []
    try:
        if size >= 2 * THREAD_BYTES:
            with suppress(RuntimeError):  # no more threads, or Python is ending
                for _ in range(min(THREADS_MAX, len(os.sched_getaffinity(0)), size // THREAD_BYTES) - 1):
                    thread = threading.Thread(target=copy, name="curvine-read")
                    thread.start()
                    threads.append(thread)
        copy()
    finally:
        todo.clear()
        for thread in threads:
            thread.join()
    return counts


def _read_round(handle: Handle, file: File, pieces: list[_Piece], size: int) -> Iterator[tuple[_Piece, int]]:
    missing = []
    for piece, count in zip(pieces, _copy_at_hand(file, pieces, size)):
        if count is None:
            missing.append(piece)
        else:
            yield piece, count
    if len(missing) == 1:
        yield missing[0], wait(_request(handle, file, missing[0].offset, missing[0].view))
    elif missing:
        width = min(REQUESTS_MAX, BYTES_IN_FLIGHT // max(len(piece.view) for piece in missing))
        with closing(in_order((_request(handle, file, piece.offset, piece.view) for piece in missing), width)) as results:
            for piece, result in zip(missing, results):
                if isinstance(result, Exception):
                    raise result
                yield piece, result


def _rounds(ranges: list[tuple[int, memoryview]]) -> Iterator[tuple[list[_Piece], int]]:
    """In the order of the file, which read-ahead follows."""
    pieces, size = [], 0
    for number in sorted(range(len(ranges)), key=lambda number: ranges[number][0]):
        offset, view = ranges[number]
        start = 0
        while start < len(view):
            end = len(view) if len(view) - start <= PIECE else start + PIECE - (offset + start) % PIECE  # aligned bytes travel faster
            pieces.append(_Piece(number, start, offset + start, view[start:end]))
            start = end
            size += len(pieces[-1].view)
            if size >= ROUND:
                yield pieces, size
                pieces, size = [], 0
    yield pieces, size


def read_into(handle: Handle, file: File, ranges: Iterable[tuple[int, "WriteableBuffer"]]) -> list[int]:
    """Fills each buffer from its offset on. Returns the counts, which are short only at the end of the file."""
    views = [(offset, bytes_of(buffer)) for offset, buffer in ranges]
    for offset, view in views:
        if not 0 <= offset < (1 << 63) - len(view):
            raise ValueError(f"invalid offset: {offset}")
        if view.readonly:
            raise TypeError("cannot read into a read-only buffer")
    counts = [len(view) for _, view in views]
    for pieces, size in _rounds(views):
        for piece, count in _read_round(handle, file, pieces, size):
            if count < len(piece.view):
                counts[piece.number] = min(counts[piece.number], piece.start + count)
    return counts


def read(handle: Handle, file: File, ranges: Iterable[tuple[int, int]]) -> list[bytes]:
    """ranges: an offset and a length each."""
    blanks = [(offset, native.Blank(length)) for offset, length in ranges]
    return [blank.filled(count) for (_, blank), count in zip(blanks, read_into(handle, file, blanks))]


def read_in_steps(handle: Handle, file: File, offset: int, length: int) -> Operation[bytes]:
    """For an event loop, which must not wait."""
    blank, done = native.Blank(length), 0
    view = bytes_of(blank)
    while done < length and (count := (yield from _request(handle, file, offset + done, view[done:done + 4 * PIECE]))):
        done += count
    return blank.filled(done)
