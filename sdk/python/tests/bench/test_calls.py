# SPDX-License-Identifier: Apache-2.0
"""Each call on a small and a large input, beside a local directory and s3fs, for tests/bench/tabulate. make bench T=python

Curvine's directory is attached in mode fs, and warm. SCALE=4 makes the large inputs larger. CALLS="find mv" times only those.
"""
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import fsspec
import pytest

import curvine

ROUNDS, SCALE = int(os.environ.get("ROUNDS") or 5), float(os.environ.get("SCALE") or 1)
INPUTS = {"small": (4 << 10, 10), "large": (int(SCALE * (16 << 20)), int(SCALE * 250))}  # bytes of the file, and files of the tree
CALLS = os.environ.get("CALLS", "").split()
LEAST_SECONDS = 0.1


def write(fs: Any, path: str, data: Any, mode: str, step: int) -> None:
    with fs.open(path, mode) as file:
        for start in range(0, len(data), step):
            file.write(data[start:start + step])


def read(fs: Any, path: str, mode: str, use: Callable[[Any], object]) -> None:
    with fs.open(path, mode) as file:
        use(file)


def calls(fs: Any, top: str, local: Path, data: bytes, count: int) -> dict[str, Callable[[], object]]:
    file, tree, text, buffer = f"{top}/file", f"{top}/tree", data.decode(), bytearray(len(data))
    names = {f"{tree}/{i % 10}/{i}": data[:4096] for i in range(count)}
    starts = list(range(0, len(data), len(data) // 64))
    for number in range(10):
        fs.makedirs(f"{tree}/{number}", exist_ok=True)
    fs.pipe(names | {file: data})
    fs.get(tree, str(local / "tree"), recursive=True)
    fs.get(file, str(local / "file"))
    return {
        "info": lambda: fs.info(file),
        "exists, of a missing file": lambda: fs.exists(file + "-not"),
        "open and close": lambda: read(fs, file, "rb", id),
        "read": lambda: read(fs, file, "rb", lambda f: f.read()),
        "readinto": lambda: read(fs, file, "rb", lambda f: f.readinto(buffer)),
        "reads of 4 KiB": lambda: read(fs, file, "rb", lambda f: sum(map(len, iter(lambda: f.read(4096), b"")))),
        "lines of text": lambda: read(fs, file, "r", lambda f: sum(map(len, f))),
        "cat_file": lambda: fs.cat_file(file),
        "cat_ranges": lambda: fs.cat_ranges([file] * len(starts), starts, [start + len(data) // 128 for start in starts]),
        "get_file": lambda: fs.get_file(file, str(local / "got")),
        "ls": lambda: fs.ls(f"{tree}/0", detail=True),
        "find": lambda: fs.find(tree),
        "glob": lambda: fs.glob(f"{tree}/*/1*"),
        "du": lambda: fs.du(tree),
        "cat of a tree": lambda: fs.cat(list(names)),
        "get of a tree": lambda: fs.get(tree + "/", str(local / "got-tree"), recursive=True),
        "pipe_file": lambda: fs.pipe_file(f"{top}/new", data),
        "writes of 4 KiB": lambda: write(fs, f"{top}/new", data, "wb", 4096),
        "writes of text": lambda: write(fs, f"{top}/new", text, "w", 4096),
        "put_file": lambda: fs.put_file(str(local / "file"), f"{top}/new"),
        "cp_file": lambda: fs.cp_file(file, f"{top}/new"),
        "mv, twice": lambda: (fs.mv(file, file + "-moved"), fs.mv(file + "-moved", file)),
        "pipe of a tree": lambda: fs.pipe(names),
        "put and rm of a tree": lambda: (fs.put(str(local / "tree"), f"{top}/put", recursive=True), fs.rm(f"{top}/put", recursive=True)),
        "copy and rm of a tree": lambda: (fs.copy(tree, f"{top}/copy", recursive=True), fs.rm(f"{top}/copy", recursive=True)),
    }


def rate(call: Callable[[], object]) -> float:
    begin, count = time.perf_counter(), 0
    while not count or time.perf_counter() < begin + LEAST_SECONDS:
        call()
        count += 1
    return count / (time.perf_counter() - begin)


@pytest.mark.parametrize("size", INPUTS)
def test_calls(size: str, bucket: Any, cluster: Any, home: str, cvfs: Any, tmp_path: Path) -> None:
    length, count = INPUTS[size]
    data = (b"x" * 63 + b"\n") * (length // 64)
    bucket.put("ours/keep", b"")
    curvine.attach(f"{bucket.url}/ours", f"{home}/b", mode="fs", params=bucket.params)
    places = {"the page cache": (fsspec.filesystem("file", auto_mkdir=True), f"{tmp_path}/local"), "curvine": (cvfs, f"{home}/b"),
              "s3fs": (fsspec.filesystem("s3", **bucket.options, use_listings_cache=False), f"{bucket.name}/theirs")}
    ways = {name: calls(fs, top, tmp_path / name, data, count) for name, (fs, top) in places.items()}
    print()  # after the dots of pytest
    for title in ways["curvine"]:
        if CALLS and title.partition(",")[0] not in CALLS:
            continue
        for turn in range(ROUNDS + 1):
            for name, way in ways.items():
                value = rate(way[title])
                if turn:  # the first warms up
                    print(f"figure|{title}, {size}, calls/s|{name}|{value}")
                if name == "curvine":
                    curvine.flush(f"{home}/b")  # or its uploads would slow the others down
