# SPDX-License-Identifier: Apache-2.0
"""Cached files of a bucket with cache_names, which the SDKs and the gateway have by default."""
import time

import fsspec

import curvine
import curvine.torch


def attached(bucket, home, max_staleness):
    for i in range(20):
        bucket.put(f"d/{i}", b"old")
    curvine.attach(bucket.url, f"{home}/b", params={**bucket.params, "max_staleness": max_staleness})
    fs = fsspec.filesystem("cv", cache_names=True, skip_instance_cache=True)
    return fs, lambda: [fs.cat_file(f"{home}/b/d/{i}") for i in range(20)]


def test_warm_epoch_asks_no_master_and_sees_a_refresh(bucket, home, cluster, steadily):
    fs, epoch = attached(bucket, home, "10m")

    def cost():
        before = fs.client.counters()
        assert epoch() == [b"old"] * 20
        return fs.client.counters().since(before).master_requests

    assert cost() >= 20
    assert any(cost() == 0 for _ in range(20))  # waits for the catalog
    steadily(cost, most=0)
    bucket.put("d/0", b"newer")
    cluster.cv("refresh", f":{home}/b/d")
    assert epoch()[0] == b"newer"


def test_max_staleness_holds_for_kept_handles(bucket, home):
    _, epoch = attached(bucket, home, "2s")
    epoch()
    (bucket.directory / "next").write_bytes(b"newer")
    (bucket.directory / "next").replace(bucket.directory / "d/0")
    due = time.monotonic() + 2
    while time.monotonic() < due:
        assert epoch()[0] in (b"old", b"newer")
    assert epoch()[0] == b"newer"


def test_one_file_in_each_directory_stays_cheap_while_its_listings_are_renewed(bucket, home, steadily):
    for i in range(2000):
        bucket.put(f"d/{i}/f", b"old")
    curvine.attach(bucket.url, f"{home}/b", params={**bucket.params, "max_staleness": "20s"})
    dataset = curvine.torch.MapDataset(f"{home}/b/d")
    dataset.__getitems__(range(2000))

    def requests_in_max_staleness():
        before, due = dataset.counters(), time.monotonic() + 20
        while time.monotonic() < due:
            assert {sample.data for sample in dataset.__getitems__(range(2000))} == {b"old"}
        return dataset.counters().since(before).master_requests

    steadily(requests_in_max_staleness, most=40)
