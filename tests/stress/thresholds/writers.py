"""The kinds of writers. Each has a directory of its own, which begins with the file `old` of the bucket. A call is one turn."""
from __future__ import annotations

import dataclasses
import os
import random
import shutil
import time
from contextlib import AbstractContextManager

from .tables import MIB
from .twin import File, Site

ANEW = os.O_CREAT | os.O_TRUNC


@dataclasses.dataclass
class Writer:
    site: Site
    directory: str
    rng: random.Random
    size: int = 0  # about how much this turn writes

    def path(self, name: str) -> str:
        return f"{self.directory}/{name}"

    def open(self, name: str, flags: int = 0) -> AbstractContextManager[File]:
        return self.site.open(self.path(name), os.O_RDWR | flags, self.rng)

    def check(self, name: str) -> None:
        self.site.compare_closed(self.path(name))

    def pieces(self) -> list[tuple[int, int]]:
        cuts = sorted({0, self.size, *(self.rng.randrange(self.size) for _ in range(6))})
        return [(begin, end - begin) for begin, end in zip(cuts, cuts[1:])]

    def write(self, file: File, pieces: list[tuple[int, int]]) -> None:
        """Between the pieces, a program may read, sync, or compute for so long that its file is overdue."""
        for offset, length in pieces:
            file.write(offset, length)
            match self.rng.randrange(12):
                case 0 | 1 | 2:
                    file.check()
                case 3:
                    file.both(os.fsync)
                case 4:
                    time.sleep(self.site.max_dirty_seconds)


def overwriting(w: Writer) -> None:
    """rsync --inplace, HDF5"""
    with w.open("old") as file:
        w.write(file, [piece for piece in w.pieces() if w.rng.randrange(8)])
    w.check("old")


def rewriting(w: Writer) -> None:
    """cp, torch.save"""
    name = w.rng.choice(("old", "new"))
    with w.open(name, ANEW) as file:
        w.write(file, w.pieces())
        if w.rng.randrange(2):
            file.write(0, 100)  # a header
    w.check(name)


def presized(w: Writer) -> None:
    """A downloader"""
    name, pieces = w.rng.choice(("old", "new")), w.pieces()
    w.rng.shuffle(pieces)
    with w.open(name, ANEW) as file:
        if w.rng.randrange(2):
            file.both(os.ftruncate, w.size)
        else:
            file.both(os.posix_fallocate, 0, w.size)
        w.write(file, pieces)
    w.check(name)


def sparse(w: Writer) -> None:
    """The image of a disk, which also shrinks and grows"""
    with w.open("old") as file:
        for _, length in w.pieces():
            w.write(file, [(w.rng.randrange(2 * w.size), length // 2)])
            if not w.rng.randrange(3):
                file.both(os.ftruncate, w.rng.randrange(2 * w.size))
    w.check("old")


def appending(w: Writer) -> None:
    """A log"""
    with w.open("old", os.O_APPEND) as file:
        if file.size() > 2 * w.size:
            file.both(os.ftruncate, 0)
        for _, length in w.pieces():
            w.write(file, [(file.size(), length)])
    w.check("old")


def renaming(w: Writer) -> None:
    """Replaces a file that a reader has open. The new file may still be open, too."""
    pieces = w.pieces()
    renamed_at = w.rng.choice((len(pieces), w.rng.randrange(len(pieces))))
    with w.site.open(w.path("old"), os.O_RDONLY, w.rng) as reader:
        with w.open("next", ANEW) as file:
            w.write(file, pieces[:renamed_at])
            if renamed_at < len(pieces):
                w.site.both(os.rename, w.path("next"), w.path("old"))
                w.write(file, pieces[renamed_at:])
        if renamed_at == len(pieces):
            w.site.both(os.rename, w.path("next"), w.path("old"))
        w.check("old")
        for _ in range(4):
            reader.check()


def checkpointing(w: Writer) -> None:
    """Writes shards and a marker, and gives the directory the name of the last checkpoint, or of a file."""
    w.site.both(os.mkdir, w.path("next"))
    for name, size in ("a", min(w.size // 2, 6 * MIB)), ("b", 70_000), ("c", 10), ("_SUCCESS", 0):
        with w.open(f"next/{name}", ANEW) as file:
            file.write(0, size)
    w.site.both(lambda path: shutil.rmtree(path) if path.is_dir() else path.unlink(), w.path("old"))
    w.site.both(os.rename, w.path("next"), w.path("old"))
    w.check("old/a")


def outgrowing(w: Writer) -> None:
    """Ends each round alone. No other upload can free the cache, so the file spills whatever the timing, and is overdue by then."""
    with w.open("old") as file:
        file.write(0, w.size)
    w.check("old")


KINDS = overwriting, rewriting, presized, sparse, appending, renaming, checkpointing
