"""The data set of tests/support/tools/cv_epoch.c."""
import random
import re
import sys
from pathlib import Path
from typing import NamedTuple

from .host import KIB, TOOLS, run, setting, words


class Samples(NamedTuple):
    files: int
    directories: int
    size: int = 16 * KIB

    def command(self, verb: str, top: Path, *more: object) -> tuple[object, ...]:
        return "env", f"FILE_BYTES={self.size}", TOOLS / "cv-epoch", verb, top, self.files, self.directories, *more

    def tool(self, verb: str, top: Path, *more: object) -> str:
        return run(*self.command(verb, top, *more))

    def epoch(self, top: Path, seconds: int = 40) -> tuple[float, int]:
        """8 threads open, read and close each file, in a new order, for at most EPOCH_S. Returns files a second, and their number."""
        rate, count = self.tool("read", top, ORDERS.randrange(1 << 30), setting("EPOCH_S", seconds)).split()
        return float(rate), int(count)


ORDERS = random.Random(1)


def sets(usual: str) -> list[tuple[int, int]]:
    pairs = words("SETS", usual)
    if not all(re.fullmatch(r"[1-9]\d*:[1-9]\d*", pair) for pair in pairs):
        sys.exit(f"SETS must look like '{usual}'")
    return [(int(pair.split(":")[0]), int(pair.split(":")[1])) for pair in pairs]
