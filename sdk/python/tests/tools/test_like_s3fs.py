# SPDX-License-Identifier: Apache-2.0
"""Runs each program of programs.txt on cv:// and on s3fs. Both write to one S3 server: Curvine through an attachment with --rw."""
import hashlib
import os
import re
import subprocess
import sys
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import s3fs

import curvine

PROGRAMS = re.findall(r"^== ([^\n]+)\n(?:~ ([^\n]+)\n)?(.*?)(?=^== |\Z)", Path(__file__).with_name("programs.txt").read_text(), re.M | re.S)
FILES = {"f": b"0123456789", "lines": b"one\ntwo\nthree", "d/a": b"a", "d/b.txt": b"b", "d/e/c": b"c"}
START = """import fsspec, os, pickle, signal, sys
sys.excepthook = lambda kind, *rest: print("raised", kind.__name__)
signal.signal(signal.SIGINT, signal.default_int_handler)
URL = sys.argv[1]; D = URL[5:]; fs = fsspec.filesystem(URL[:2])
"""


@pytest.fixture(scope="module")
def both(shared_bucket: Any) -> Iterator[Any]:
    curvine.attach(shared_bucket.url, f"/{shared_bucket.name}", rw=True, params=shared_bucket.params | {"max_staleness": "0"})
    yield shared_bucket


@pytest.mark.parametrize("name, reason, code", PROGRAMS, ids=[name for name, *_ in PROGRAMS])
def test_a_program(name: str, reason: str, code: str, both: Any, tmp_path: Path) -> None:
    def run(scheme: str) -> dict[str, Any]:
        top = uuid.uuid4().hex
        store.pipe({f"{both.name}/{top}/{key}": data for key, data in FILES.items()})
        (tmp_path / scheme).mkdir()
        done = subprocess.run([sys.executable, "-uc", START + code, f"{scheme}://{both.name}/{top}"], cwd=tmp_path / scheme, text=True,
                              capture_output=True, timeout=100, env=os.environ | both.environment | {"AWS_DEFAULT_REGION": "r"})
        stored = {str(path.relative_to(both.directory / top)): hashlib.sha256(path.read_bytes()).hexdigest()[:8]
                  for path in (both.directory / top).rglob("*") if path.is_file()}
        print(scheme, done.stderr)
        return {"printed": done.stdout.replace(f"{both.name}/{top}", "D"), "status": done.returncode, "stored": stored}

    store = s3fs.S3FileSystem(**both.options)
    with ThreadPoolExecutor(2) as pool:
        ours, theirs = pool.map(run, ["cv", "s3"])
    assert not re.search("raised (Name|Syntax|Indentation|Attribute)Error", ours["printed"])
    print(ours, theirs, sep="\n")
    if reason:
        assert ours != theirs, "the listed difference is gone"
    else:
        assert ours == theirs
