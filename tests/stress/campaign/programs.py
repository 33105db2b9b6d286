"""Programs that run children, fork and map, in directories of their own. The bucket must never have half a file of theirs,
and must equal the mount at the moment a flush returns. They have their own process, whose children hold no other files."""
from __future__ import annotations

import collections
import contextlib
import mmap
import os
import pathlib
import random
import shutil
import subprocess
import tempfile
import threading
import time
import traceback
from typing import Callable

from . import cluster
from .history import Wrong
from .ways import Event

NAMES = ("a", "b", "c")
HANG_SECONDS = 240


def tree(top: pathlib.Path) -> dict[str, bytes]:
    return {str(path.relative_to(top)): path.read_bytes() for path in top.rglob("*") if path.is_file()}


class Turn:
    """Some programs run in one directory through one mount. `lasting` has what stays open until after the flush."""

    def __init__(self, mount: str, path: str, rng: random.Random, lasting: contextlib.ExitStack | None) -> None:
        self.here, self.stored = pathlib.Path("mnt", mount, path), pathlib.Path("store/data", path)
        self.rng, self.lasting = rng, lasting

    def half(self) -> bytes:
        return self.rng.randbytes(self.rng.choice([100, 5000, 300000]))

    def check_unpublished(self, name: str, half: bytes) -> None:
        with contextlib.suppress(FileNotFoundError):
            if (self.stored / name).read_bytes().startswith(half):
                raise Wrong(f"the bucket has half of {name}, which is still being written")

    def runs_child(self, name: str, end: contextlib.ExitStack) -> None:
        half = self.half()
        with open(self.here / name, "wb") as file:
            file.write(half)
            file.flush()
            subprocess.run(["true"], check=True)
            self.check_unpublished(name, half)
            file.write(half)

    def forks(self, name: str, end: contextlib.ExitStack) -> None:
        with open(self.here / name, "wb") as file:
            file.write(self.half())
            end.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[file.fileno()]))

    def maps(self, name: str, end: contextlib.ExitStack) -> None:
        """The kernel copies into the mapping, so a dead mount gives EFAULT instead of SIGBUS."""
        data = self.half()
        with open(self.here / name, "w+b") as file:
            file.truncate(len(data))
            pages = end.enter_context(mmap.mmap(file.fileno(), 0))
        with tempfile.TemporaryFile(buffering=0) as source:
            source.write(data)
            os.preadv(source.fileno(), [pages], 0)
        pages.flush()

    def renames_and_back(self, name: str, end: contextlib.ExitStack) -> None:
        (self.here / name).touch()
        (self.here / name).rename(self.here / "aside")
        time.sleep(self.rng.choice([0, 1.5]))
        (self.here / "aside").rename(self.here / name)

    def removes_open(self, name: str, end: contextlib.ExitStack) -> None:
        with contextlib.suppress(FileNotFoundError):
            end.enter_context(open(self.here / name, "rb"))
            (self.here / name).unlink()

    def fills_directory(self, name: str, end: contextlib.ExitStack) -> None:
        with contextlib.suppress(FileNotFoundError):
            shutil.rmtree(self.here / "new")
        (self.here / "new").mkdir()
        for each in NAMES:
            (self.here / "new" / each).write_bytes(self.half())

    def run(self) -> None:
        programs = [self.forks, self.maps, self.renames_and_back, self.fills_directory]
        self.here.mkdir(exist_ok=True)
        chosen = self.rng.sample(programs + [self.removes_open] * bool(self.lasting), len(NAMES) - 1)
        for name, program in zip(self.rng.sample(NAMES, len(NAMES)), [self.runs_child, *chosen]):
            with contextlib.ExitStack() as end:
                program(name, self.lasting or end)

    def compare(self) -> None:
        stored, here = tree(self.stored), tree(self.here)
        if different := sorted(name for name in {*stored, *here} if stored.get(name) != here.get(name)):
            raise Wrong(f"after a flush, the bucket differs in {different}; it has {sorted(stored)}")


class Programs:
    def __init__(self, seed: int, report: Callable[[Event], None]) -> None:
        self.rng, self.report = random.Random(f"{seed} programs"), report
        self.counts: collections.Counter[str] = collections.Counter()
        self.resting = threading.Event()
        self.thread = threading.Thread()

    def flush(self, path: str) -> bool:
        """It may fail during a fault. With --rw it leaves out a file whose mount has not told of the close yet."""
        done = subprocess.run(["cv", "-c", cluster.config_of(cluster.HERE), "--timeout", "30s", "sync", "flush", f":/{path}"],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True)
        return done.returncode == 0 and (path.startswith("behind") or "left out" not in done.stderr)

    def take_turn(self, attachment: str) -> None:
        mount, path, began = self.rng.choice(list(cluster.MOUNTS)), f"{attachment}/programs", time.time()
        try:
            with contextlib.ExitStack() as lasting:
                turn = Turn(mount, path, self.rng, lasting if attachment == "behind" else None)
                turn.run()
                if self.flush(path):
                    turn.compare()
                    self.counts["flushes compared"] += 1
        except Wrong as wrong:
            self.report(Event("wrong", mount, path, began, time.time(), str(wrong)))
        except OSError as error:
            self.report(Event("error", mount, path, began, time.time(), str(error)))
            cluster.until("half-written files are removed", lambda: [cluster.cv("fs", "rm", "-rf", f":/{path}")])

    def repeat(self) -> None:
        try:
            while not self.resting.is_set():
                self.take_turn("through")
                self.take_turn("behind")
        except Exception:
            self.report(Event("wrong", "campaign", "", time.time(), time.time(), traceback.format_exc()))

    # ---- what __main__ orders

    def run(self) -> None:
        self.resting.clear()
        self.thread = threading.Thread(target=self.repeat, daemon=True)
        self.thread.start()

    def rest(self) -> None:
        self.resting.set()
        self.thread.join(HANG_SECONDS)
        if self.thread.is_alive():
            raise Wrong("a program hangs")

    def check_all(self) -> dict[str, int]:
        return dict(self.counts)
