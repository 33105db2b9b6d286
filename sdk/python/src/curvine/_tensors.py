# SPDX-License-Identifier: Apache-2.0
"""Moves the bytes of tensors between files and devices, on several threads.

A CPU tensor is read and written in place. For a GPU, each thread has a ring of pinned buffers and a stream, so it reads one
piece while the device copies another.
"""
import ctypes
import itertools
import os
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import nullcontext
from typing import Any, NamedTuple, TypeVar

import torch

from ._file import RawFile

T = TypeVar("T")
PIECE = 8 << 20
GAP = 256 << 10  # to read a shorter gap between rows costs less than to skip it
RING = 2
THREADS_MAX = 12


class Part(NamedTuple):
    """The elements of target lie in the file from offset on, with these strides (in elements of dtype)."""

    file: RawFile
    offset: int
    dtype: torch.dtype
    strides: Sequence[int]
    target: torch.Tensor


def thread_count(size: int, size_each: int = PIECE) -> int:
    return max(min(THREADS_MAX, len(os.sched_getaffinity(0)), size // size_each), 1)


def is_plain(tensor: object) -> bool:
    """Whether its memory has its values, and nothing else belongs to it."""
    return (isinstance(tensor, torch.Tensor) and type(tensor) is torch.Tensor and tensor.layout == torch.strided
            and tensor.device.type in ("cpu", "cuda") and not (tensor.is_quantized or tensor.is_nested or tensor.is_conj() or tensor.is_neg()))


def _memory_of(tensor: torch.Tensor) -> memoryview:
    return memoryview((ctypes.c_ubyte * tensor.nbytes).from_address(tensor.data_ptr())).cast("B")


def _span(shape: Sequence[int], strides: Sequence[int]) -> int:
    return 1 + sum((length - 1) * stride for length, stride in zip(shape, strides))


def _pieces(part: Part) -> Iterator[Part]:
    """Splits a part until each piece is one read that fits into a buffer."""
    target, size = part.target, part.dtype.itemsize
    dims = [dim for dim, length in enumerate(target.shape) if length > 1]
    if not dims:
        yield part
        return
    dim = max(dims, key=part.strides.__getitem__)
    length, step = target.shape[dim], part.strides[dim] * size
    span = _span(target.shape, part.strides) * size
    row = span - (length - 1) * step
    rows = 1 if step - row > GAP or row > PIECE else length if span <= PIECE else (PIECE - row) // step + 1
    if rows >= length:
        yield part
        return
    for start in range(0, length, rows):
        yield from _pieces(part._replace(offset=part.offset + start * step, target=target.narrow(dim, start, min(rows, length - start))))


class Ring:
    """One thread's buffers and streams. `after` has the caller's streams, whose earlier work the copies must follow."""

    def __init__(self, after: dict[torch.device, Any]) -> None:
        self._after = after
        self._streams: dict[torch.device, Any] = {}
        self._slots: list[tuple[torch.Tensor, Any]] = []

    def _take(self, device: torch.device) -> torch.Tensor:
        if len(self._slots) < RING:
            return torch.empty(PIECE, dtype=torch.uint8, device="cpu", pin_memory=device.type == "cuda")
        buffer, event = self._slots.pop(0)
        if event is not None:
            event.synchronize()
        return buffer

    def _stream(self, device: torch.device) -> Any:
        if device.type == "cuda" and device not in self._streams:
            self._streams[device] = torch.cuda.Stream(device)
            self._streams[device].wait_stream(self._after.get(device, torch.cuda.default_stream(device)))
        return self._streams.get(device)

    def _copy(self, target: torch.Tensor, source: torch.Tensor, device: torch.device, buffer: torch.Tensor) -> Any:
        """Returns the event of the copy's end, if it is still under way."""
        stream = self._stream(device)
        with nullcontext() if stream is None else torch.cuda.stream(stream):
            target.copy_(source, non_blocking=stream is not None)
        self._slots.append((buffer, None if stream is None else stream.record_event()))
        return self._slots[-1][1]

    def finish(self) -> None:
        for stream in self._streams.values():
            stream.synchronize()

    def read(self, piece: Part) -> None:
        target = piece.target
        size = _span(target.shape, piece.strides) * piece.dtype.itemsize
        in_place = (target.is_cpu and is_plain(target) and target.dtype == piece.dtype and target.is_contiguous()
                    and all(ours == theirs for length, ours, theirs in zip(target.shape, target.stride(), piece.strides) if length > 1))
        buffer = target if in_place else self._take(target.device)
        if piece.file.read_ranges([(piece.offset, _memory_of(buffer)[:size])]) != [size]:
            raise EOFError(f"{piece.file.name} ends inside a tensor")
        if not in_place:
            self._copy(target, buffer[:size].view(piece.dtype).as_strided(target.shape, piece.strides), target.device, buffer)

    def write(self, file: RawFile, tensor: torch.Tensor) -> None:
        """Appends the elements of a plain tensor. The device copies the next piece while the file takes this one."""
        if tensor.is_cpu:
            data = tensor.contiguous()
            file.write(_memory_of(data))
            return
        stream = self._stream(tensor.device)
        stream.wait_stream(torch.cuda.current_stream(tensor.device))  # a planner may have computed the tensor on this thread
        with torch.cuda.stream(stream):
            data = tensor.contiguous().as_strided([tensor.numel()], [1]).view(torch.uint8)
        copied = None
        for source in (*data.split(PIECE), None):
            ready, copied = copied, None
            if source is not None:
                buffer = self._take(data.device)
                copied = buffer[:len(source)], self._copy(buffer[:len(source)], source, data.device, buffer)
            if ready:
                ready[1].synchronize()
                file.write(_memory_of(ready[0]))


def in_threads(work: Callable[[Ring, T], None], items: Iterable[T], count: int, devices: Iterable[torch.device]) -> None:
    """Calls work() for each item. After an error or Ctrl-C, no further item begins. No copy is under way when it returns."""
    after = {device: torch.cuda.current_stream(device) for device in set(devices) if device.type == "cuda"}
    todo, lock = iter(items), threading.Lock()
    errors: list[BaseException] = []

    def take() -> list[T]:
        with lock:
            return [] if errors else list(itertools.islice(todo, 1))

    def run() -> None:
        try:
            ring = Ring(after)
            try:
                while item := take():
                    work(ring, item[0])
            finally:
                ring.finish()
        except BaseException as error:
            errors.append(error)

    threads = []
    try:
        for _ in range(count - 1):
            thread = threading.Thread(target=run, name="curvine-tensors")
            thread.start()
            threads.append(thread)
    except RuntimeError:  # no more threads, or Python is ending
        pass
    run()
    for thread in threads:
        while thread.is_alive():
            try:
                thread.join()
            except BaseException as error:  # Ctrl-C; the thread still uses the caller's tensors
                errors.append(error)
    if errors:
        raise errors[0]


def fill(parts: Sequence[Part]) -> None:
    """Reads the parts into their targets, in the order of the files."""
    def read(ring: Ring, piece: Part) -> None:
        with torch.inference_mode():  # it allows the change of any tensor
            ring.read(piece)

    ordered = sorted((part for part in parts if part.target.numel()), key=lambda part: (part.file.name, part.offset))
    in_threads(read, itertools.chain.from_iterable(map(_pieces, ordered)), thread_count(sum(part.target.nbytes for part in parts)),
               (part.target.device for part in parts))
