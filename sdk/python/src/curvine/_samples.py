# SPDX-License-Identifier: Apache-2.0
"""The files of a dataset: which there are, whose they are, and reading them ahead. It needs no PyTorch."""
import os
import tarfile
from array import array
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import closing
from fnmatch import fnmatchcase
from typing import Any, Literal, NamedTuple

from . import _file, _operations as operations
from ._client import Client
from ._drive import in_order, wait
from ._native import ROW_MAX

Remainder = Literal["pad", "drop", "keep"]
AHEAD_BYTES = 8 << 20
TICKET_BYTES = 64  # of a struct curvine_ticket
NO_TICKETS = memoryview(bytearray())


class Sample(NamedTuple):
    path: str
    data: bytes


class Texts:
    """A list in two arrays. Forked processes share their pages, which the reference counts of a list would dirty."""

    def __init__(self) -> None:
        self.letters, self.ends = bytearray(), array("Q")

    def append(self, text: str) -> None:
        self.letters += os.fsencode(text)
        self.ends.append(len(self.letters))

    def __len__(self) -> int:
        return len(self.ends)

    def __getitem__(self, index: int) -> str:
        index = range(len(self))[index]
        return os.fsdecode(bytes(self.letters[self.ends[index - 1] if index else 0:self.ends[index]]))


class Files:
    def __init__(self, client: Client, source: str | os.PathLike[str] | Iterable[str], pattern: str) -> None:
        self.names, self.sizes, self.largest = Texts(), array("Q"), 0
        self.parents = array("I")  # for each file, the number of its directory
        self.directories: dict[str, int] = {}
        self.rows: list[bytearray] = []  # their paths, as curvine_reread.h wants them
        if isinstance(source, (str, os.PathLike)):
            def add_if_matching(path: str, size: int) -> None:
                if fnmatchcase(os.path.basename(path), pattern):
                    self.add(path, size)

            top = operations.absolute(source)
            wait(operations.files_below(client._handle(), top, add_if_matching))
            if not self.sizes:
                raise FileNotFoundError(f"no file below {top} matches {pattern}")
        else:
            for path in source:
                self.add(operations.absolute(path), operations.SMALL)

    def add(self, path: str, size: int) -> None:
        self.names.append(path)
        self.sizes.append(size)
        self.parents.append(self._number_of(path.rpartition("/")[0]))
        self.largest = max(self.largest, size)

    def _number_of(self, directory: str) -> int:
        if directory not in self.directories:
            if len(self.directories) % ROW_MAX == 0:
                self.rows.append(bytearray(1))
            self.rows[-1][-1:] = os.fsencode(directory).partition(b"\0")[0] + b"/\0\0"
        return self.directories.setdefault(directory, len(self.directories))

    def __len__(self) -> int:
        return len(self.sizes)

    def path(self, index: int) -> str:
        return self.names[index]

    def ticket_bytes(self, recheck: bool) -> int:
        """The rows of the directories follow the tickets of the files."""
        return (len(self) + (len(self.directories) + len(self.rows)) * recheck) * TICKET_BYTES

    def ticket(self, tickets: memoryview, index: int) -> operations.Ticket | None:
        if not tickets:
            return None
        row, place = divmod(self.parents[index], ROW_MAX)
        file, directory = index * TICKET_BYTES, (len(self) + row * (ROW_MAX + 1) + 1 + place) * TICKET_BYTES
        return operations.Ticket(tickets[file:file + TICKET_BYTES], tickets[directory:directory + TICKET_BYTES],
                                 self.rows[row], place)

    def open(self, client: Client, index: int) -> Any:
        return _file.open(self.path(index), "rb", client=client, one_state=True)

    def width(self, ahead: int) -> int:
        """At most ahead files are on their way, and fewer if they are large."""
        return max(min(ahead, AHEAD_BYTES // max(self.largest, 1)), min(ahead, 2))

    def read(self, client: Client, indexes: Sequence[int], ahead: int, tickets: memoryview = NO_TICKETS) -> Generator[Sample, None, None]:
        """In order. tickets has ticket_bytes(), and spares later reads the master."""
        handle = client._handle()
        reads = (operations.cat(handle, self.path(i), None, None, self.sizes[i], self.ticket(tickets, i)) for i in indexes)
        with closing(in_order(reads, self.width(ahead))) as results:
            for index, data in zip(indexes, results):
                if isinstance(data, Exception):
                    raise data
                yield Sample(self.path(index), data)


def untar(file: Any) -> Iterator[Sample]:
    """The files of a tar archive, which may be compressed, in one pass."""
    with tarfile.open(fileobj=file, mode="r|*") as archive:
        while member := archive.next():
            if member.isfile() and (content := archive.extractfile(member)):
                yield Sample(member.name, content.read())
            archive.members.clear()  # type: ignore[attr-defined]


def count_for_rank(total: int, rank: int, world_size: int, remainder: Remainder) -> int:
    if remainder == "keep":
        return len(range(rank, total, world_size))
    return total // world_size if remainder == "drop" else -(-total // world_size)


def positions(total: int, rank: int, world_size: int, remainder: Remainder, worker: int, workers: int) -> Iterator[int]:
    """Which places of an epoch's order one loader process reads. Padding repeats the first ones."""
    return ((rank + turn * world_size) % total for turn in range(worker, count_for_rank(total, rank, world_size, remainder), workers))
