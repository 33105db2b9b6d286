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
CUT_OFF = "†"  # marks the rate of a load that was stopped early, which is compared with nothing
T = TypeVar("T")
Figure = TypeVar("Figure", float, tuple[float, str])


def rotated(systems: Sequence[T], number: int) -> list[T]:
    return [systems[(number + n) % len(systems)] for n in range(len(systems))]


def turns(systems: Sequence[T], rounds: int = ROUNDS) -> Iterator[T]:
    """Each round begins with another system, since a turn inherits memory and dirty pages from the one before."""
    for number in range(rounds):
        yield from rotated(systems, number)


def median(rounds: Sequence[Figure]) -> Figure:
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
        self.cells: dict[tuple[str, str], list[tuple[float, str]]] = {}
        self.load, self.used_s, self.stolen_s = os.getloadavg()[0], machine_cpu_s(), stolen_s()

    def note(self, row: str, column: object, value: float | str, mark: str = "") -> None:
        self.cells.setdefault((row, str(column)), []).append((float(value), mark))
        if os.environ.get("V"):
            print(f"{row}: {column}: {rounded(float(value))}{mark}", file=sys.stderr)

    def median(self, row: str, column: str) -> tuple[float, str]:
        return median(self.cells[row, column])

    def cell(self, row: str, column: str) -> str:
        if (row, column) not in self.cells:
            return ""
        value, mark = self.median(row, column)
        return "cut off" if mark == CUT_OFF and column != self.ours else rounded(value) + mark

    def ratio(self, row: str, column: str) -> str:
        if not {(row, self.ours), (row, column)} <= self.cells.keys() or not self.median(row, column)[0]:
            return ""
        if CUT_OFF in (self.median(row, self.ours)[1], self.median(row, column)[1]):
            return ""
        return f"{self.median(row, self.ours)[0] / self.median(row, column)[0]:.2f}"

    def machine(self) -> str:
        """A virtual machine can be idle and still lose half its speed to its neighbours."""
        used, stolen = machine_cpu_s() - self.used_s, stolen_s() - self.stolen_s
        steal = f", {100 * stolen / (used + stolen):.0f} % steal time" if stolen > max(1, used / 20) else ""
        return f"{os.cpu_count()} cores, Linux {'.'.join(platform.release().split('.')[:2])}{steal}"

    def __enter__(self) -> "Table":
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if failure or not self.cells:
            return
        columns = sorted(dict.fromkeys(column for _, column in self.cells), key=lambda c: (c != self.ours, c.startswith("our ")))
        beside = [column for column in self.beside if column in columns]
        head = [self.title, *(TITLES.get(c, c) for c in columns), *(f"÷ {TITLES.get(c, c)}" for c in beside)]
        rounds = median([len(cell) for cell in self.cells.values()])  # a few cells are measured twice in a round, or only once
        print(f"\nrounds: {rounds}; load before: {self.load:.1f}; {self.machine()}")
        print("\n|", " | ".join(head), "|\n" + "|---" * len(head) + "|")
        for row in dict.fromkeys(row for row, _ in self.cells):
            print("|", " | ".join([row, *(self.cell(row, c) for c in columns), *(self.ratio(row, c) for c in beside)]), "|", flush=True)
