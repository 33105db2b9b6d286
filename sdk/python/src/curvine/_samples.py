# SPDX-License-Identifier: Apache-2.0
"""The files of a dataset: which there are, whose they are, and reading them ahead. It needs no PyTorch."""
import os
from array import array
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import closing
from fnmatch import fnmatchcase
from typing import Literal, NamedTuple

from . import _operations as operations
from ._client import Client
from ._drive import in_order, wait

Remainder = Literal["pad", "drop", "keep"]
AHEAD_BYTES = 8 << 20


class Sample(NamedTuple):
    path: str
    data: bytes


class Files:
    """Paths and sizes in three arrays. Forked processes share their pages, which the reference counts of a list would dirty."""

    def __init__(self, client: Client, source: str | os.PathLike[str] | Iterable[str], pattern: str) -> None:
        self.names, self.ends, self.sizes = bytearray(), array("Q"), array("Q")
        if isinstance(source, (str, os.PathLike)):
            def add_if_matching(path: str, size: int) -> None:
                if fnmatchcase(os.path.basename(path), pattern):
                    self.add(path, size)

            top = operations.absolute(source)
            wait(operations.files_below(client._handle(), top, add_if_matching))
            if not self.ends:
                raise FileNotFoundError(f"no file below {top} matches {pattern}")
        else:
            for path in source:
                self.add(operations.absolute(path), operations.SMALL)
        self.largest = max(self.sizes, default=0)

    def add(self, path: str, size: int) -> None:
        self.names += os.fsencode(path)
        self.ends.append(len(self.names))
        self.sizes.append(size)

    def __len__(self) -> int:
        return len(self.ends)

    def path(self, index: int) -> str:
        index = range(len(self))[index]
        return os.fsdecode(bytes(self.names[self.ends[index - 1] if index else 0:self.ends[index]]))

    def read(self, client: Client, indexes: Sequence[int], ahead: int) -> Generator[Sample, None, None]:
        """In order. At most ahead files are on their way, and fewer if they are large."""
        handle = client._handle()
        width = max(min(ahead, AHEAD_BYTES // max(self.largest, 1)), min(ahead, 2))
        reads = (operations.cat(handle, self.path(i), None, None, self.sizes[i]) for i in indexes)
        with closing(in_order(reads, width)) as results:
            for index, data in zip(indexes, results):
                if isinstance(data, Exception):
                    raise data
                yield Sample(self.path(index), data)


def count_for_rank(total: int, rank: int, world_size: int, remainder: Remainder) -> int:
    if remainder == "keep":
        return len(range(rank, total, world_size))
    return total // world_size if remainder == "drop" else -(-total // world_size)


def positions(total: int, rank: int, world_size: int, remainder: Remainder, worker: int, workers: int) -> Iterator[int]:
    """Which places of an epoch's order one loader process reads. Padding repeats the first ones."""
    return ((rank + turn * world_size) % total for turn in range(worker, count_for_rank(total, rank, world_size, remainder), workers))
