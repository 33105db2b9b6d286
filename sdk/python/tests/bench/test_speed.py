# SPDX-License-Identifier: Apache-2.0
"""Warm reads beside what they compete with, in turns, for tests/bench/tabulate. It asserts only the bytes. make bench T=python"""
import os
import time

import fsspec

import curvine

ROUNDS = int(os.environ.get("ROUNDS") or 5)


def compare(title, unit, count, ways):
    """ways: a function for each column."""
    print()  # after the dots of pytest
    for turn in range(ROUNDS + 1):
        for name, way in ways.items():
            begin = time.perf_counter()
            way()
            if turn:  # the first warms up
                print(f"figure|{title}, {unit}|{name}|{count / (time.perf_counter() - begin)}")


def test_large_file(bucket, home):
    mib = 256
    bucket.put("large", os.urandom(mib << 20))
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params)
    curvine.load(f"{home}/b")
    buffer = bytearray(256 << 10)

    def by_readinto(opener, path):
        with opener(path, "rb", 0) as file:
            for _ in range(4):
                file.seek(0)
                assert sum(iter(lambda: file.readinto(buffer), 0)) == mib << 20

    def by_read(opener, path):
        with opener(path, "rb") as file:
            for _ in range(4):
                file.seek(0)
                assert sum(map(len, iter(lambda: file.read(len(buffer)), b""))) == mib << 20

    for title, way in (("readinto, unbuffered", by_readinto), ("read, buffered", by_read)):
        compare(f"256 KiB by {title}", "MiB/s", 4 * mib,
                {"the page cache": lambda: way(open, bucket.directory / "large"), "curvine": lambda: way(curvine.open, f"{home}/b/large")})


def test_small_files(bucket, home, mounted, cvfs):
    names, data = [f"{i // 100}/{i}" for i in range(1000)], os.urandom(16 << 10)
    for name in names:
        bucket.put(name, data)
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params)
    curvine.load(f"{home}/b")
    point = mounted(f"{home}/b")
    s3 = fsspec.filesystem("s3", endpoint_url=bucket.params["endpoint"], key="access", secret="secret", client_kwargs={"region_name": "r"})
    asking = fsspec.filesystem("cv", cache_names=False)

    def one_by_one(fs, top):
        for name in names:
            assert fs.cat_file(f"{top}/{name}") == data

    def all_at_once(fs, top):
        assert fs.cat_ranges([f"{top}/{name}" for name in names], 0, len(data)) == [data] * len(names)

    for title, way in (("one by one", one_by_one), ("all at once", all_at_once)):
        compare(f"files of 16 KiB by fsspec, {title}", "files/s", len(names), {
            "the mount": lambda: way(fsspec.filesystem("file"), point), "s3fs": lambda: way(s3, bucket.name),
            "curvine": lambda: way(cvfs, f"{home}/b"), "`cache_names=False`": lambda: way(asking, f"{home}/b")})
