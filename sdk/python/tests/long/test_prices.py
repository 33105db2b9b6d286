# SPDX-License-Identifier: Apache-2.0
"""The tables of reads and writes in docs/internals/prices.md. GOLDEN=write writes them. Each program runs on the bucket, and then by each way."""
import os
import re
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TextIO

import pytest

import curvine
from test_unchanged import CATALOG, TABLE

ROOT = Path(__file__).resolve().parents[4]
LIST = 12.5  # GETs, at the prices of S3. A HEAD costs one
LOOK_UP = LIST + 1
STALENESS_S = 6

FILES = "fs.pipe({f'{URL}/a/b/d{d}/f{f}': b'sample' for d in range(4) for f in range(20)})"
PARTS = f"""{TABLE}; import pyarrow.parquet as pq
for n in range(12):
    pq.write_table(table, f'{{URL}}/a/t/day={{n % 3}}/{{n}}.parquet', filesystem=fs)"""
ICEBERG = f"""{CATALOG}{TABLE}
catalog.create_namespace('a'); t = catalog.create_table('a.t', table.schema)
for _ in range(4):
    t.append(table)"""
# A table names its files by their URLs.
MOUNTED_URLS = """import pyiceberg.io.fsspec, fsspec.implementations.local
class Mounted(fsspec.implementations.local.LocalFileSystem):
    @classmethod
    def _strip_protocol(cls, path):
        return path.replace(URL, TOP)
if TOP != URL:
    pyiceberg.io.fsspec.SCHEME_TO_FS['s3'] = lambda *settings: Mounted()
"""
# How the objects are written, how they are read, and how many directories lie on the way to them.
PROGRAMS = {
    "one file": (FILES, "assert fs.open(TOP + '/a/b/d1/f7').read() == b'sample'", 4),
    "one directory": (FILES, "assert len(fs.ls(TOP + '/a/b/d1', detail=True)) == 20", 4),
    "a tree of 80 files": (FILES, "assert len(fs.find(TOP + '/a')) == 80", 7),
    "a training epoch over those 80 files": (FILES, """import random
for name in random.Random(1).sample(fs.find(TOP + '/a'), 80):
    assert fs.open(name).read() == b'sample'""", 7),
    "pyarrow, 12 files": (PARTS, """import pyarrow.parquet as pq
assert len(pq.read_table(TOP.removeprefix('s3://') + '/a/t', filesystem=fs)) == 60000""", 6),
    "DuckDB, 12 files": (PARTS, """import duckdb
db = duckdb.connect(config={'autoinstall_known_extensions': False, 'autoload_known_extensions': False})
db.sql('set enable_progress_bar = false')
if TOP == URL:
    db.register_filesystem(fs)
assert db.sql(f"select count(*), max(n) from '{TOP}/a/t/*/*.parquet'").fetchall() == [(60000, 4999)]""", 6),
    "an Iceberg scan": (ICEBERG, MOUNTED_URLS + CATALOG + "assert len(catalog.load_table('a.t').scan().to_arrow()) == 20000", 5),
}
END = "\nimport os; os._exit(0)"  # pyarrow often aborts in Python's shutdown


def compare_row(table: str, name: str, *figures: str) -> None:
    subprocess.run([ROOT / "tests/support/compare-price", table, name, *figures], check=True)


@pytest.fixture
def meter(bucket, tmp_path):
    """The log of a proxy before the bucket."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = [ROOT / "tests/s3/fault-proxy", f"--listen={port}", "--to", bucket.params["endpoint"].rsplit(":", 1)[1], "--count=0"]
    bucket.params["endpoint"] = bucket.environment["AWS_ENDPOINT_URL"] = f"http://127.0.0.1:{port}"
    with open(tmp_path / "requests", "a") as output, open(output.name) as log, subprocess.Popen(command, stdout=output) as proxy:
        try:
            while not log.readline():
                assert proxy.poll() is None
                time.sleep(0.02)
            yield log
        finally:
            proxy.terminate()


@pytest.fixture
def price(bucket, meter, tmp_path):
    def run(code, top=bucket.url, **variables):
        meter.read()
        start = f"import fsspec; URL = {bucket.url!r}; TOP = {top!r}; fs = fsspec.url_to_fs(TOP)[0]\n"
        subprocess.run([sys.executable, "-c", start + code + END], check=True, cwd=tmp_path,
                       env=os.environ | bucket.environment | {"AWS_DEFAULT_REGION": "r"} | variables)
        with open(meter.name, "a") as log:
            log.write("----\n")
        return sum(LIST if "prefix=" in request else 1 for request in re.findall(r"(?m)^(?:GET|HEAD) \S+", meter.read()))
    return run


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_price_is_bounded(name, bucket, cluster, gateway, mounted, price, tmp_path):  # noqa: F811
    write, read, directories = PROGRAMS[name]
    path = f"/{bucket.name}"
    price(write)
    direct, faults, tables = price(read), [], {"cold": [], "warm": [], "expired": []}
    for way in "gateway", "kept paths", "mount":
        curvine.attach(bucket.url, path, params=bucket.params | {"max_staleness": "1h"})
        how = {"top": str(mounted(path))} if way == "mount" else gateway if way == "gateway" else {"CURVINE_URLS": "s3"}
        cold, warm = price(read, **how), price(read, **how)
        assert direct and cold, "the requests pass by the meter"
        cluster.cv("mount", "update", f":{path}", "--param", f"max_staleness={STALENESS_S}s")
        time.sleep(STALENESS_S + 0.1)  # the promise itself
        began = time.monotonic()
        later = price(read, **how)
        periods = (time.monotonic() - began) // (0.8 * STALENESS_S) + 1  # on a slow machine
        for table, figure in ("cold", cold), ("warm", warm), ("expired", later if periods == 1 else None):
            tables[table].append(figure)
        if cold > 2 * direct + directories * LOOK_UP or max(warm, later / periods) > direct:
            faults.append(way)
        assert name in ("one directory", "a tree of 80 files") or curvine.cache_share(bucket.url).cached_bytes, f"{way} passes by the cache"
        if way != "mount":
            cluster.cv("umount", "--yes", f":{path}")
    assert not faults, f"each run is in {tmp_path}/requests"
    for table, figures in tables.items():
        if None not in figures:
            compare_row(table, name, *(f"{figure:g}" for figure in [direct, *figures]))


def test_scattered_files_of_a_large_directory(bucket, cluster, gateway, price):  # noqa: F811
    """tests/system/stores/prices-modes.bats has the mount."""
    for n in range(10000, 60000):
        bucket.put(f"wide/{n}", b"sample")
    price("fs.pipe({f'{TOP}/wide/{n}': b'sample' for n in range(59999, 10000, -500)})")  # only an upload gives an ETag
    read = "for n in range(59999, 10000, -500):\n    assert fs.open(f'{TOP}/wide/{n}').read() == b'sample'"
    direct = price(read)
    for way, how in ("gateway", gateway), ("kept paths", {"CURVINE_URLS": "s3"}):
        curvine.attach(bucket.url, f"/{bucket.name}", params=bucket.params | {"max_staleness": "1h"})
        cold, warm = price(read, **how), price(read, **how)
        assert direct and 0 < cold <= 2 * direct + LOOK_UP and warm <= direct
        cluster.cv("umount", "--yes", f":/{bucket.name}")


# The attachment's mode, what exists before, the program, and the most requests for each of its 10 files, appends or parts.
# The bucket has no ACLs. One that has them gets one more request for each change of an object.
WRITERS = {
    "an append to a small file": ("--rw", "open('log', 'w').write('start')",
                                  "for n in range(10):\n    with open('log', 'a') as f:\n        f.write('x')", 4),
    "a file of `unzip`": ("--rw", """import zipfile
with zipfile.ZipFile(TMP + '/a.zip', 'w') as archive:
    for n in range(10):
        archive.writestr(zipfile.ZipInfo(str(n), (2020, 1, 1, 0, 0, 0)), os.urandom(100000))""",
                          "subprocess.run(['unzip', '-q', TMP + '/a.zip'], check=True)", 5),
    "a chunk of Zarr": ("--rw", "import zarr; zarr.create_array('z', shape=100000, chunks=10000, dtype='f8'); os.mkdir('z/c')",
                        "import numpy, zarr; zarr.open_array('z')[:] = numpy.random.default_rng(1).random(100000)", 8.5),
    "`chown` or `chmod` to the old value": (
        "--mode=fs", "for n in range(10):\n    open(str(n), 'wb').write(bytes(100000))",
        "subprocess.run(f'chown -R {os.getuid()}:{os.getgid()} * && chmod -R u+r *', shell=True, check=True)", 0),
    "a part of a download into a preallocated file": ("--mode=fs", "", """fd = os.open('download', os.O_RDWR | os.O_CREAT, 0o644)
os.posix_fallocate(fd, 0, 160 << 20)
for n in reversed(range(20)):
    os.pwrite(fd, os.urandom(8 << 20), n << 23)
    os.fsync(fd)""", 1.8),
}


@pytest.mark.parametrize("name", WRITERS)
def test_the_price_of_a_write(name: str, bucket: Any, cluster: Any, meter: TextIO, mounted: Callable[[str], Path], tmp_path: Path) -> None:
    mode, before, program, most = WRITERS[name]
    path = f"/{bucket.name}"
    curvine.attach(bucket.url, path, params=bucket.params | {"max_staleness": "1h", "acl": "none"},
                   mode="cache" if mode == "--rw" else "fs", rw=mode == "--rw")
    top = mounted(path)
    for code in before, program:
        meter.read()
        subprocess.run([sys.executable, "-c", f"import os, subprocess; TMP = {str(tmp_path)!r}; os.listdir()\n{code}"], check=True, cwd=top)
        cluster.cv("sync", "flush", f":{path}")
    requests = re.findall(r"(?m)^[A-Z]+ /\S+", meter.read())
    assert len(requests) <= 10 * most and bool(requests) == bool(most), requests
    compare_row("program", name, f"`{mode.removeprefix('--').removeprefix('mode=')}`", f"{most:g}")
