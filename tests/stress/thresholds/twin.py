"""Makes each call twice: on a mount, and on a local disk. The disk says what the mounts and the bucket must have."""
from __future__ import annotations

import contextlib
import dataclasses
import http.client
import os
import pathlib
import random
import re
import subprocess
import time
from collections.abc import Callable, Iterator

from .tables import MIB

DEADLINE_SECONDS = 60
PAGE = 4096


class Wrong(Exception):
    pass


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not in time: {what}")
        time.sleep(0.1)


def compare_bytes(where: object, offset: int, got: bytes, wanted: bytes) -> None:
    if got == wanted:
        return
    pages = [at for at in range(0, max(len(got), len(wanted)), PAGE) if got[at:at + PAGE] != wanted[at:at + PAGE]]
    at = pages[0] + len(os.path.commonprefix([got[pages[0]:pages[0] + PAGE], wanted[pages[0]:pages[0] + PAGE]]))
    source = wanted.find(got[at:at + 16]) if any(got[at:at + 16]) else -1
    raise Wrong(f"{where} ends at {offset + len(got)}, and the disk's file at {offset + len(wanted)}. {len(pages)} pages differ, "
                f"from byte {offset + at} to {offset + pages[-1] + PAGE}: {got[at:at + 8].hex()}, not {wanted[at:at + 8].hex()}"
                + (f". The disk has those bytes at {offset + source}" if source >= 0 else ""))


def names_below(top: pathlib.Path) -> set[str]:
    """The S3 server keeps its own files in .sgwtmp."""
    return {str(path.relative_to(top)) for path in top.rglob("*") if path.is_file() and ".sgwtmp" not in path.parts}


@dataclasses.dataclass
class Site:
    mode: str  # rw, fs or scratch
    cache_bytes: int
    max_dirty_seconds: float
    store: pathlib.Path | None  # the directory in which the bucket keeps its objects
    metrics_port: int
    disk = pathlib.Path("reference")
    mount = pathlib.Path("m")
    other_mount = pathlib.Path("m2")

    def cv(self, *words: str) -> str:
        command = ["cv", "--dir", "c", "--timeout", f"{DEADLINE_SECONDS}s", *words]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    def branch_count(self, branch: str) -> int:
        label = f"{'rw' if self.mode == 'rw' else 'ledger'}_{branch}"
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.metrics_port)) as master:
            master.request("GET", "/metrics")
            text = master.getresponse().read().decode()
        return int(re.findall(rf'^curvine_master_writeback_branches_total{{branch="{label}"}} (\d+)', text, re.M)[0])

    def both(self, call: Callable[..., object], *names: str) -> None:
        for top in self.mount, self.disk:
            call(*(top / name for name in names))

    def compare(self, top: pathlib.Path, name: str) -> None:
        compare_bytes(top / name, 0, (top / name).read_bytes(), (self.disk / name).read_bytes())

    def compare_closed(self, name: str) -> None:
        """With --rw, the bucket has a file when its close or rename returns."""
        if self.store and self.mode == "rw":
            self.compare(self.store, name)
        self.compare(self.other_mount, name)

    def compare_all(self) -> None:
        names = names_below(self.disk)
        if store := self.store:
            self.cv("sync", "flush")
            for name in sorted(names):
                self.compare(store, name)
            with contextlib.suppress(TimeoutError):  # staging keys go a moment after their last reader
                until("the keys", lambda: store and names_below(store) == names)
        for top in filter(None, (self.store, self.mount, self.other_mount)):
            if difference := names_below(top) ^ names:
                raise Wrong(f"{top} and the disk differ in the names {sorted(difference)}")
        for name in sorted(names):
            self.compare(self.mount, name)
            self.compare(self.other_mount, name)

    @contextlib.contextmanager
    def open(self, name: str, flags: int, rng: random.Random) -> Iterator[File]:
        with contextlib.ExitStack() as stack:
            descriptors = []
            for top in self.disk, self.mount:
                descriptors.append(os.open(top / name, flags, 0o644))
                stack.callback(os.close, descriptors[-1])
            yield File(self.mount / name, rng, *descriptors)


@dataclasses.dataclass
class File:
    path: pathlib.Path
    rng: random.Random
    on_disk: int
    on_mount: int

    def both(self, call: Callable[..., object], *arguments: object) -> None:
        for descriptor in self.on_mount, self.on_disk:
            call(descriptor, *arguments)

    def size(self) -> int:
        return os.fstat(self.on_disk).st_size

    def write(self, offset: int, length: int) -> None:
        end = offset + length
        while offset < end:
            data = self.rng.randbytes(min(end - offset, self.rng.choice((MIB, MIB, 300_001, 65536))))
            done = os.pwrite(self.on_mount, data, offset)
            offset += os.pwrite(self.on_disk, data[:done], offset)

    def check(self) -> None:
        """Reads a piece from the cluster, not from the kernel's cache."""
        offset = self.rng.randrange(self.size() + 1)
        os.posix_fadvise(self.on_mount, offset, MIB, os.POSIX_FADV_DONTNEED)
        compare_bytes(f"the open {self.path}", offset, os.pread(self.on_mount, MIB, offset), os.pread(self.on_disk, MIB, offset))
