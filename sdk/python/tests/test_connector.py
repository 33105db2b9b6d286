# SPDX-License-Identifier: Apache-2.0
"""The connector for LMCache by itself. long/test_lmcache.py runs it in LMCache."""
import contextlib
import json
import re
import select
import tempfile
from pathlib import Path

import pytest

from curvine.lmcache import Connector

GUIDE = Path(__file__).resolve().parents[3] / "docs/guides/python.md"


def ended(connector, number):
    assert select.select([connector.event_fd()], [], [], 60)[0]
    [(got, ok, error, results)] = connector.drain_completions()
    assert got == number and ok == (not error)
    assert not select.select([connector.event_fd()], [], [], 0)[0]
    return error or results


def test_values_are_stored_found_loaded_and_deleted_past_the_trash(cluster, home):
    cluster.cv("mount", "--mode", "scratch", f":{home}/kv")
    keys = ["org/model@0@" + "f" * 300, "../b"]
    values = [memoryview(bytes([n]) * 100_000) for n in (1, 2)]
    with contextlib.closing(Connector(f"{home}/kv")) as connector:
        for _ in ("new", "replaced"):
            assert ended(connector, connector.submit_batch_set(keys, values)) == [True, True]
        assert ended(connector, connector.submit_batch_exists(["no", *keys])) == [False, True, True]
        views = [memoryview(bytearray(size)) for size in (100_000, 100_000, 99_999, 100_001, 1)]
        assert ended(connector, connector.submit_batch_get([*keys, *keys, "no"], views)) == [True, True, False, False, False]
        assert views[:2] == values
        assert ended(connector, connector.submit_batch_delete([keys[0], "no"])) == [True, False]
        assert ended(connector, connector.submit_batch_exists(keys)) == [False, True]
    assert json.loads(cluster.cv("trash", "list", f":{home}/kv", "-o", "json")) == []


def test_trouble_ends_a_batch_with_its_cause(home, cvfs, tmp_path, caplog):
    with pytest.raises(ConnectionError):
        Connector("/kv", masters=f"unix:{tmp_path}/s", timeout=0.2)
    with contextlib.closing(Connector(f"{home}/kv")) as connector:
        cvfs.rmdir(f"{home}/kv")
        cvfs.touch(f"{home}/kv")
        assert "not a directory" in ended(connector, connector.submit_batch_set(["a"], [memoryview(b"x")])).lower()
    assert "1 of 1 keys failed" in caplog.text


@pytest.fixture
def small_cluster(cluster):
    with tempfile.TemporaryDirectory(prefix="cvpy") as top:
        cluster = type(cluster)(f"{top}/c")
        try:
            cluster.cv("local", "up", "--capacity", "256MiB")
            yield cluster
        finally:
            cluster.cv("local", "down", "--force")


def test_a_kv_cache_that_follows_the_guide_leaves_room_for_others(small_cluster, tmp_path):
    cv = small_cluster.cv
    (tmp_path / "model").write_bytes(b"m" * (32 << 20))
    cv("mount", f"file://{tmp_path}", ":/models")
    cv("load", "-r", ":/models")
    for command in re.findall(r"^    cv (.* :/kv.*)", GUIDE.read_text(), re.MULTILINE):
        cv(*command.replace("1TiB", "64MiB").split())
    keys, values = [str(n) for n in range(320)], [memoryview(b"v" * (1 << 20))] * 320
    with contextlib.closing(Connector("/kv", config=f"{small_cluster.directory}/curvine.yaml")) as connector:
        assert ended(connector, connector.submit_batch_set(keys, values)) == [True] * len(keys)
        cv("fs", "put", tmp_path / "model", ":/checkpoint")
        assert "100%" in cv("load", "-r", "--check", ":/models")
        assert 16 <= sum(ended(connector, connector.submit_batch_delete(keys))) <= 128
        assert ended(connector, connector.submit_batch_set(keys[:1], values[:1])) == [True]
