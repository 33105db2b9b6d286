# SPDX-License-Identifier: Apache-2.0
"""The positional read of many ranges, and the calls that are built on it."""
import asyncio
import random
import tracemalloc
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import curvine
from curvine import _ranges

DATA = random.Random(4).randbytes(1_000_003) * 20


@pytest.fixture(params=["written", "attached"])
def path(request: Any, home: str, cvfs: Any, tmp_path: Path) -> str:
    if request.param == "written":
        cvfs.pipe(f"{home}/d/f", DATA)
    else:
        (tmp_path / "f").write_bytes(DATA)
        curvine.attach(f"file://{tmp_path}", f"{home}/d")
    return f"{home}/d/f"


def test_threads_read_ranges_cold_and_warm(path: str, monkeypatch: Any) -> None:
    def read(seed: int) -> None:
        dice = random.Random(seed)
        ranges = [(dice.randrange(len(DATA) + 100_000), bytearray(dice.choice([0, 1, 5000, 9 << 20]))) for _ in range(12)]
        for (offset, buffer), count in zip(ranges, file.read_ranges(ranges), strict=True):
            assert buffer[:count] == DATA[offset:offset + len(buffer)], seed

    monkeypatch.setattr(_ranges, "ROUND", 20 << 20)
    with curvine.open(path, "rb") as file, ThreadPoolExecutor(3) as pool:
        list(pool.map(read, range(6)))
        assert file.tell() == 0
        for bad, error in ((-1, bytearray(1)), ValueError), ((0, b"x"), TypeError):
            with pytest.raises(error):
                file.read_ranges([bad])


def test_a_whole_file_is_in_memory_once(path: str, cvfs: Any) -> None:
    for read in (lambda: curvine.open(path, "rb").read(), lambda: cvfs.open(path).read(1 << 40), lambda: cvfs.cat(path),
                 lambda: cvfs.cat_ranges([path] * 8, [0] + [len(DATA)] * 7, None)[0], lambda: asyncio.run(cvfs._cat_file(path))):
        tracemalloc.start()
        data, (_, peak) = read(), tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert data == DATA and peak < 1.2 * len(DATA)
