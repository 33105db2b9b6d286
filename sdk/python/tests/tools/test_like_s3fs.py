# SPDX-License-Identifier: Apache-2.0
"""Runs each program of programs.txt on cv:// and on s3fs. Both write to one S3 server: Curvine through an attachment with --rw."""
import hashlib
import json
import os
import re
import subprocess
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import s3fs

import curvine

PROGRAMS = re.findall(r"^== ([^\n]+)\n(?:~ ([^\n]+)\n)?(.*?)(?=^== |\Z)", Path(__file__).with_name("programs.txt").read_text(), re.M | re.S)
FILES = {"f": b"0123456789", "lines": b"one\ntwo\nthree", "d/a": b"a", "d/b.txt": b"b", "d/e/c": b"c"}


@pytest.fixture(scope="module")
def runner(shared_bucket: Any) -> Iterator[Any]:
    curvine.attach(shared_bucket.url, f"/{shared_bucket.name}", rw=True, params=shared_bucket.params | {"max_staleness": "0"})
    with subprocess.Popen([sys.executable, "-u", Path(__file__).with_name("runner.py")], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True, env=os.environ | shared_bucket.environment | {"AWS_DEFAULT_REGION": "r"}) as process:
        yield process


@pytest.mark.parametrize("name, reason, code", PROGRAMS, ids=[name for name, *_ in PROGRAMS])
def test_a_program(name: str, reason: str, code: str, shared_bucket: Any, runner: Any, tmp_path: Path) -> None:
    def run(scheme: str) -> dict[str, Any]:
        top, here = f"{shared_bucket.name}/{uuid.uuid4().hex}", tmp_path / scheme / "here"
        s3fs.S3FileSystem(**shared_bucket.options).pipe({f"{top}/{key}": data for key, data in FILES.items()})
        here.mkdir(parents=True)
        print(json.dumps([f"{scheme}://{top}", str(here), code]), file=runner.stdin, flush=True)
        status, directory = int(runner.stdout.readline()), shared_bucket.directory.parent / top
        stored = {str(path.relative_to(directory)): hashlib.sha256(path.read_bytes()).hexdigest()[:8]
                  for path in sorted(directory.rglob("*")) if path.is_file()}
        return {"printed": here.with_name("printed").read_text().replace(top, "D"), "status": status, "stored": stored}

    ours, theirs = run("cv"), run("s3")
    assert not re.search("raised (Name|Syntax|Indentation|Attribute)Error", ours["printed"])
    print(ours, theirs, sep="\n")
    if reason:
        assert ours != theirs, "the listed difference is gone"
    else:
        assert ours == theirs
