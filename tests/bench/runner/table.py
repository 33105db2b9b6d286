"""Turns, medians and the printed tables."""
import os
import platform
import sys
from collections.abc import Iterator, Sequence
from typing import TypeVar

from .host import machine_cpu_s, setting, stolen_s

ROUNDS = setting("ROUNDS", 5)
TITLES = {"curvine": "Curvine", "juicefs": "JuiceFS", "moosefs": "MooseFS", "hollow": "empty FUSE", "floor": "minimal server",
          "empty": "empty cache", "load": "`cv load`",
          "disk": "the disk", "beside": "with a local worker", "async": "minimal, not blocking", "mountpoint": "Mountpoint",
          "tcp": "bare TCP copy", "daemon": "without passthrough", "s3": "S3 directly", "other": "last release"}
T = TypeVar("T")


def rotated(systems: Sequence[T], number: int) -> list[T]:
    return [systems[(number + n) % len(systems)] for n in range(len(systems))]


def turns(systems: Sequence[T], rounds: int = ROUNDS) -> Iterator[T]:
    """Each round begins with another system, since a turn inherits memory and dirty pages from the one before."""
    for number in range(rounds):
        yield from rotated(systems, number)


def median(rounds: Sequence[float]) -> float:
    """Of an even number, the lower of the middle two. So it is always a figure that was measured."""
    return sorted(rounds)[(len(rounds) - 1) // 2]


def rounded(value: float) -> str:
    return f"{value:,.{0 if value >= 100 or value == int(value) else 1 if value >= 10 else 2 if value >= 0.1 else 3}f}"


class Table:
    """Collects each cell's rounds, and prints their medians at its end.

    `ours` is the first column. For each column of `beside`, a further one has our figure divided by that column's.
    """

    def __init__(self, title: str, *beside: str, ours: str = "curvine") -> None:
        self.title, self.ours, self.beside = title, ours, (*beside, "other")
        self.cells: dict[tuple[str, str], list[float]] = {}
        self.unfinished: set[tuple[str, str]] = set()
        self.load, self.used_s, self.stolen_s = os.getloadavg()[0], machine_cpu_s(), stolen_s()

    def note(self, row: str, column: object, value: float | str) -> None:
        self.cells.setdefault((row, str(column)), []).append(float(value))
        if os.environ.get("V"):
            print(f"{row}: {column}: {rounded(float(value))}", file=sys.stderr)

    def omit(self, row: str, column: object) -> None:
        """A round was stopped early. The cell stays empty, since the other rounds are only its faster ones."""
        self.unfinished.add((row, str(column)))
        print(f"{row}: {column} did not finish, and gets no figure", file=sys.stderr)

    def median(self, row: str, column: str) -> float | None:
        return median(self.cells[row, column]) if (row, column) in self.cells.keys() - self.unfinished else None

    def cell(self, row: str, column: str) -> str:
        return "" if (value := self.median(row, column)) is None else rounded(value)

    def ratio(self, row: str, column: str) -> str:
        ours, theirs = self.median(row, self.ours), self.median(row, column)
        return f"{ours / theirs:.2f}" if ours is not None and theirs else ""

    def steal_percent(self) -> float:
        """A virtual machine can be idle and still lose half its speed to its neighbours."""
        used, stolen = machine_cpu_s() - self.used_s, stolen_s() - self.stolen_s
        return 100 * stolen / (used + stolen) if stolen > 1 else 0

    def __enter__(self) -> "Table":
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if failure or not self.cells:
            return
        columns = sorted(dict.fromkeys(column for _, column in self.cells), key=lambda c: (c != self.ours, c.startswith("our ")))
        beside = [column for column in self.beside if column in columns]
        head = [self.title, *(TITLES.get(c, c) for c in columns), *(f"÷ {TITLES.get(c, c)}" for c in beside)]
        rounds = median([len(cell) for cell in self.cells.values()])  # a few cells are measured twice in a round, or only once
        machine = f"{os.cpu_count()} cores, Linux {'.'.join(platform.release().split('.')[:2])}"
        print(f"\nrounds: {rounds}; load before: {self.load:.1f}; steal time: {self.steal_percent():.0f} %; {machine}")
        print("\n|", " | ".join(head), "|\n" + "|---" * len(head) + "|")
        for row in dict.fromkeys(row for row, _ in self.cells):
            print("|", " | ".join([row, *(self.cell(row, c) for c in columns), *(self.ratio(row, c) for c in beside)]), "|", flush=True)
