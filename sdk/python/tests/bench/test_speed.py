# SPDX-License-Identifier: Apache-2.0
"""Warm reads beside what they compete with, in turns, median of five. It prints ratios and asserts only the bytes. make bench T=python"""
import os
import statistics
import time

import fsspec

import curvine

ROUNDS = 5


def compare(title, unit, count, ways):
    """ways: functions by name. The first is the measure."""
    rates = {name: [] for name in ways}
    for turn in range(ROUNDS + 1):
        for name, way in ways.items():
            begin = time.perf_counter()
            way()
            if turn:  # the first warms up
                rates[name].append(count / (time.perf_counter() - begin))
    medians = {name: statistics.median(values) for name, values in rates.items()}
    print(f"\n{title} (load {os.getloadavg()[0]:.1f})")
    for name, rate in medians.items():
        print(f"  {name:40} {rate:10.0f} {unit}  {rate / next(iter(medians.values())):6.2f}")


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
                {"page cache": lambda: way(open, bucket.directory / "large"), "curvine": lambda: way(curvine.open, f"{home}/b/large")})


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
            "curvine": lambda: way(cvfs, f"{home}/b"), "curvine, no cache_names": lambda: way(asking, f"{home}/b")})
