# SPDX-License-Identifier: Apache-2.0
"""The connector for LMCache by itself. long/test_lmcache.py runs it in LMCache."""
import contextlib
import json
import select

import pytest

from curvine.lmcache import Connector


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
