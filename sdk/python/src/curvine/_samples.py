# SPDX-License-Identifier: Apache-2.0
"""The files of a dataset: which there are, whose they are, and reading them ahead. It needs no PyTorch."""
import os
import tarfile
import threading
from array import array
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from fnmatch import fnmatchcase
from itertools import chain, compress
from operator import not_
from typing import Any, Literal, NamedTuple

from . import _file, _native as native, _operations as operations
from ._client import Client
from ._drive import Operation, in_order, wait

Remainder = Literal["pad", "drop", "keep"]
Upcoming = Callable[[int], Sequence[int]]  # from a file without a valid ticket: what this process may read after the current call
AHEAD_BYTES = 8 << 20
TICKET_BYTES = 64  # of a struct curvine_ticket
NO_TICKET = 0xffffffff
NO_TICKETS = memoryview(bytearray())
FILL = 512  # samples whose tickets one request fills
UNFILLABLE_MAX = 1 << 16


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


class FillHistory:
    """What one process has learned from filling tickets. It keeps useless requests rare."""

    def __init__(self) -> None:
        self.count = 0
        self.reads = FILL  # since the last fill
        self.pause = 0  # so many reads after the last fill cause no other
        self.latest: set[int] = set()  # the files that it filled
        self.unfillable: set[int] = set()

    def note(self, indexes: Sequence[int], filled: Sequence[int]) -> None:
        useful = sum(filled) * 8 >= len(filled)
        self.count, self.reads, self.pause = self.count + 1, 0, 0 if useful else min(4 * len(filled), FILL)
        if len(self.unfillable) > UNFILLABLE_MAX:
            self.unfillable.clear()
        self.latest = set(compress(indexes, filled))
        self.unfillable -= self.latest
        if useful:
            self.unfillable.update(compress(indexes, map(not_, filled)))


class Files:
    def __init__(self, client: Client, source: str | os.PathLike[str] | Iterable[str], pattern: str) -> None:
        self.names, self.sizes, self.largest = Texts(), array("Q"), 0
        self.parents = array("I")  # for each file, the number of its directory
        self.directories: dict[str, int] = {}
        self.firsts = array("Q")  # for each directory, the index of a file in it
        self.fills = FillHistory()
        if isinstance(source, (str, os.PathLike)):
            def add_if_matching(path: str, size: int) -> None:
                if fnmatchcase(os.path.basename(path), pattern):
                    self.add(path, size)

            top = client._absolute(source)
            wait(operations.files_below(client._handle(), top, add_if_matching))
            if not self.sizes:
                raise FileNotFoundError(f"no file below {top} matches {pattern}")
        else:
            for path in source:
                self.add(client._absolute(path), operations.SMALL)

    def add(self, path: str, size: int) -> None:
        self.names.append(path)
        self.sizes.append(size)
        self.parents.append(self._number_of(path.rpartition("/")[0]))
        self.largest = max(self.largest, size)

    def _number_of(self, directory: str) -> int:
        if directory not in self.directories:
            self.firsts.append(len(self.parents))
        return self.directories.setdefault(directory, len(self.directories))

    def __len__(self) -> int:
        return len(self.sizes)

    def path(self, index: int) -> str:
        return self.names[index]

    def ticket_bytes(self, recheck: bool) -> int:
        """The tickets of the directories follow those of the files."""
        return (len(self) + len(self.directories) * recheck) * TICKET_BYTES

    def ticket(self, tickets: memoryview, index: int, only: bool = False) -> operations.Ticket | None:
        if not tickets:
            return None
        file, directory = index * TICKET_BYTES, (len(self) + self.parents[index]) * TICKET_BYTES
        return operations.Ticket(tickets[file:file + TICKET_BYTES], tickets[directory:directory + TICKET_BYTES], only)

    def around(self, index: int) -> list[int]:
        """For a process that reads all files in an unknown order: the neighbours of one, and a file in each neighbour of its directory."""
        file, directory = index - index % FILL, self.parents[index] - self.parents[index] % FILL
        return [*range(file, min(file + FILL, len(self))), *self.firsts[directory:directory + FILL]]

    def open(self, client: Client, index: int) -> Any:
        return _file.open(self.path(index), "rb", client=client, one_state=True)

    def width(self, ahead: int) -> int:
        """At most ahead files are on their way, and fewer if they are large."""
        return max(min(ahead, AHEAD_BYTES // max(self.largest, 1)), min(ahead, 2))

    def read(self, client: Client, indexes: Sequence[int], ahead: int, tickets: memoryview = NO_TICKETS,
             upcoming: Upcoming | None = None) -> Generator[Sample, None, None]:
        """In order. tickets has ticket_bytes(). With them, hundreds of samples share one request to the master."""
        reader, handle = Reader(self, indexes, ahead, tickets, upcoming, self.path), client._handle()
        reads = (reader.read(handle, place, self.path(index)) for place, index in enumerate(indexes))
        with closing(in_order(reads, self.width(ahead))) as results:
            for sample in results:
                if isinstance(sample, Exception):
                    raise sample
                yield sample


class Reader:
    """Reads the files of one call by their tickets. At a ticket that is not valid, it fills those of the next files (curvine_reread.h)."""

    def __init__(self, files: Files, indexes: Sequence[int], ahead: int, tickets: memoryview, upcoming: Upcoming | None,
                 path_of: Callable[[int], str]) -> None:
        self.files, self.indexes, self.ahead, self.tickets, self.upcoming, self.path_of = files, indexes, ahead, tickets, upcoming, path_of
        self.lock = threading.Lock()

    def read(self, handle: native.Handle, place: int, path: str) -> Operation[Sample]:
        files, history, index = self.files, self.files.fills, self.indexes[place]
        size = files.sizes[index]
        while size and history.reads >= history.pause and index not in history.unfillable:
            count = history.count
            try:
                data = yield from operations.cat(handle, path, None, None, size, files.ticket(self.tickets, index, only=True))
                history.reads += 1
                return Sample(path, data)
            except BlockingIOError:
                with self.lock:
                    if count == history.count:  # otherwise another read has caused a fill meanwhile
                        self._fill(handle, place)
                        break
        history.reads += 1
        return Sample(path, (yield from operations.cat(handle, path, None, None, size, files.ticket(self.tickets, index))))

    def _choose(self, place: int) -> list[int]:
        """Earlier reads may still be on their way. If the last fill was outdated at once, as by a busy writer, this one is small."""
        chosen = list(self.indexes[max(place - min(self.ahead, FILL), 0):place + FILL])
        if self.files.fills.reads < 8 and self.indexes[place] in self.files.fills.latest:
            return chosen[:min(place, self.ahead) + self.ahead]
        return chosen + list(self.upcoming(self.indexes[place])) if self.upcoming and place + FILL > len(self.indexes) else chosen

    def _arguments(self, indexes: Sequence[int], is_checked: bool, path_of: Callable[[int], str]) -> "tuple[bytes, array[int]]":
        samples = array("I")  # of struct curvine_sample
        for index in indexes:
            samples.extend((index, len(self.files) + self.files.parents[index] if is_checked else NO_TICKET, 0))
        return b"".join(os.fsencode(path_of(index)).partition(b"\0")[0] + b"\0" for index in indexes), samples

    def prepare_object(self, handle: native.Urls, place: int, path_of: Callable[[int], str]) -> None:
        """Call it before a read by an object's identity. At an empty ticket, it fills those of the next objects."""
        files, history, index = self.files, self.files.fills, self.indexes[place]
        with self.lock:
            is_empty = bytes(self.tickets[index * TICKET_BYTES:(index + 1) * TICKET_BYTES]) == bytes(TICKET_BYTES)
            if is_empty and files.sizes[index] and history.reads >= history.pause and index not in history.unfillable:
                indexes = self._choose(place)
                paths, samples = self._arguments(indexes, False, path_of)
                handle.fill_tickets(paths, samples, self.tickets)
                pause = history.pause
                history.note(indexes, samples[2::3])
                history.pause = min(history.pause, 2 * pause + 16)  # the next few reads make the leader list their directories
            history.reads += 1

    def _fill(self, handle: native.Handle, place: int) -> None:
        files, indexes = self.files, self._choose(place)
        paths, samples = self._arguments(indexes, len(self.tickets) > len(files) * TICKET_BYTES,
                                         lambda index: operations.in_namespace(self.path_of(index)))
        wait(operations.ask(native.Request(handle, native.GET, "/", flags=native.FILL_TICKETS, buffer=self.tickets,
                                           size=len(self.tickets) // TICKET_BYTES, shared_name=samples, paths=paths)))
        files.fills.note(indexes, samples[2::3])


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
    places = range(rank, rank + count_for_rank(total, rank, world_size, remainder) * world_size, world_size)[worker::workers]
    inside = range(places.start, min(places.stop, total), places.step)
    return chain(inside, (place % total for place in places[len(inside):]))


def positions_left(total: int, division: int, done: int, rank: int, world_size: int, remainder: Remainder, worker: int,
                   workers: int) -> "array[int]":
    """Like positions(), for the rest of an epoch that began with `division` ranks.

    The loader processes of one number form a *lane*, across all ranks. Ranks take equally many steps, so one process's count says
    that the lane's first `done` places are read. The rest of the lane is divided anew.
    """
    def place(at: int) -> int:
        return (at // division * workers + worker) * division + at % division

    rows = range(worker * division, total, workers * division)
    length = (len(rows) - 1) * division + min(division, total - rows[-1]) if rows else 0
    rest = range(done, length)
    return array("q", (place(rest[at]) for at in positions(len(rest), rank, world_size, "keep" if remainder == "keep" else "pad", 0, 1)))
