"""What a file may contain.

A file consists of records. Each record repeats a line that names its file, its place, the write that made it, the writer and the time.
The history keeps the file's state after each write. A read may show any state from the last one that was acknowledged before it began
to the last one that was begun before it ended.
"""
from __future__ import annotations

import enum
import time
from array import array

LINE = 64
RECORD = 47 * LINE  # records straddle pages, chunks and blocks
HOLE, GARBAGE = 0, -1


class Promise(enum.Enum):
    FRESH = "each record is that of some allowed state"
    ONE_STATE = "all records are those of one state; one write may be half done"
    CLOSED_STATE = "the file is as a writer closed it"


class Wrong(Exception):
    """The product broke a promise."""


class Old(Wrong):
    """It showed what the file had before the last acknowledged change."""


def clock(at: float) -> str:
    return time.strftime("%H:%M:%S", time.gmtime(at)) + f".{int(at % 1 * 1000):03}"


class History:
    """One thread changes it, and any thread checks against it. The number of a write is the index of the state that it makes."""

    def __init__(self, path: str, number: int) -> None:
        self.path, self.number = path, number
        self.states = [array("i")]  # for each record, the write that made it
        self.steps = ["none"]
        self.authors = [b""]
        self.acknowledged = 0  # the state at the last fsync or close
        self.closed: list[int] = []  # the states at which a close began
        self.saved = 0  # the bucket has this state or a later one
        self.failed = False  # a write has failed, so the states after the acknowledged one may be incomplete
        self.removed = False

    @property
    def begun(self) -> int:
        return len(self.states) - 1

    def line(self, write: int, record: int) -> bytes:
        return b"write %6d file %6d record %5d %25s\n" % (write, self.number, record, self.authors[write])

    def write(self, writer: str, first: int, count: int, truncate: bool = False) -> bytes:
        """Begin a write of so many records, and return its bytes."""
        write = len(self.states)
        state = array("i", [] if truncate else self.states[-1])
        state.extend([HOLE] * (first - len(state)))
        state[first:first + count] = array("i", [write] * count)
        self.authors.append(f"{writer} {clock(time.time())}".encode())
        self.steps.append(f"{write}: {self.authors[write].decode()} {'truncates, ' * truncate}records {first}+{count}")
        self.states.append(state)
        return b"".join(self.line(write, record) * (RECORD // LINE) for record in range(first, first + count))

    def acknowledge(self, call: str) -> None:
        self.acknowledged = self.begun
        self.steps[-1] += f", {call} returned {clock(time.time())}"

    def write_of(self, line: bytes, record: int) -> int:
        if not any(line):
            return HOLE
        write = int(line[6:12]) if line[6:12].strip().isdigit() else 0
        return write if 0 < write <= self.begun and line == self.line(write, record) else GARBAGE

    def parse(self, data: bytes, first: int) -> list[tuple[int, int]]:
        """Pairs of record and write. A torn record gives several."""
        found = []
        for record, at in enumerate(range(0, len(data), RECORD), first):
            piece = data[at:at + RECORD]
            lines = [piece[:LINE]]
            if piece != lines[0] * (len(piece) // LINE):
                lines = list({piece[i:i + LINE] for i in range(0, len(piece), LINE)})
            found += [(record, self.write_of(line, record)) for line in lines]
        return found

    def misfit(self, found: list[tuple[int, int]], states: list[array[int]]) -> str:
        def fits(record: int, write: int) -> bool:
            allowed = {state[record] for state in states if record < len(state)}
            return write in allowed or (write == GARBAGE and len(allowed) > 1)  # a read beside a write can tear a line

        last = states[-1]
        bad = [(record, write) for record, write in found if not (record < len(last) and last[record] == write) and not fits(record, write)]
        if not bad:
            return ""
        what = {HOLE: "zeros", GARBAGE: "foreign bytes"}.get(bad[0][1], f"write {bad[0][1]}")
        return f"{what} in {len(bad)} records from {bad[0][0]} (byte {bad[0][0] * RECORD}) to {bad[-1][0]}"

    def check(self, data: bytes, oldest: int, promise: Promise, first: int = 0, asked: int = 1 << 40) -> int:
        """Check the answer to a read of `asked` bytes from record `first` on. Returns the latest write that it shows."""
        newest, found = self.begun, self.parse(data[:len(data) // LINE * LINE], first)  # the kernel cuts large writes anywhere
        latest = max((write for _, write in found), default=0)
        states = self.states[oldest:newest + 1]
        why = self.misfit(found, states)
        sort = Old if why and not self.misfit(found, self.states) else Wrong
        if not why and len(data) < min(asked, (min(map(len, states)) - first) * RECORD):
            sort, why = Old, f"an early end, at byte {first * RECORD + len(data)}"
        if not why and promise != Promise.FRESH and data and not self.failed:
            before = self.states[max(latest - 1, 0)]
            why = self.misfit(found, [before, self.states[latest]]) and self.misfit(found, self.states[latest:latest + 2])
            why = why and f"two states: write {latest}, but {why}"
        if not why and promise == Promise.CLOSED_STATE and not self.failed:
            if latest not in self.closed or len(data) != len(self.states[latest]) * RECORD or self.misfit(found, [self.states[latest]]):
                why = f"a state that nobody closed: {len(data)} bytes up to write {latest}"
        if why:
            raise sort("\n    ".join([f"{why}; states {oldest} to {newest} are allowed", *self.steps[max(oldest - 1, newest - 7, 1):newest + 1]]))
        return latest
