# SPDX-License-Identifier: Apache-2.0
"""LMCache's own L2 adapters, without a GPU: ours as its native plugin, and its file adapters on the mount."""
import argparse
import contextlib
import json
import os
import select

import pytest
import torch

os.environ["LMCACHE_TRACK_USAGE"] = "false"

from lmcache.v1.distributed.api import ObjectKey  # noqa: E402
from lmcache.v1.distributed.l2_adapters import config, create_l2_adapter  # noqa: E402
from lmcache.v1.memory_management import MemoryFormat, MemoryObjMetadata, TensorMemoryObj  # noqa: E402

KEYS = [ObjectKey(chunk_hash=bytes([n]) * 32, model_name="org/model", kv_rank=0) for n in range(20)]


def adapter(**settings):
    """As the option --l2-adapter of LMCache's server makes it."""
    parser = argparse.ArgumentParser()
    config.add_l2_adapters_args(parser)
    [made] = config.parse_args_to_l2_adapters_config(parser.parse_args(["--l2-adapter", json.dumps(settings)])).adapters
    return contextlib.closing(create_l2_adapter(made))


def plugin(path):
    return dict(type="native_plugin", module_path="curvine.lmcache", class_name="Connector", adapter_params={"path": path})


def chunk(value):
    tensor = torch.full((1 << 18,), float(value))
    return TensorMemoryObj(tensor, MemoryObjMetadata(tensor.shape, tensor.dtype, 0, tensor.nbytes, 1, fmt=MemoryFormat.KV_2LTD), None)


def wait(fd):
    assert select.select([fd], [], [], 60)[0]
    os.eventfd_read(fd)


def store(l2, keys, chunks):
    task = l2.submit_store_task(keys, chunks)
    wait(l2.get_store_event_fd())
    assert l2.pop_completed_store_tasks()[task].is_successful()


def found(l2):
    task = l2.submit_lookup_and_lock_task(KEYS, {})
    wait(l2.get_lookup_and_lock_event_fd())
    bitmap = l2.query_lookup_and_lock_result(task)
    l2.submit_unlock(KEYS)
    return [n for n in range(len(KEYS)) if bitmap.test(n)]


def load(l2, count):
    chunks = [chunk(-1) for _ in range(count)]
    task = l2.submit_load_task(KEYS[:count], chunks)
    wait(l2.get_load_event_fd())
    bitmap = l2.query_load_result(task)
    return [c.raw_data.unique().item() for n, c in enumerate(chunks) if bitmap.test(n)]


@pytest.mark.parametrize("kind", ["native_plugin", "fs", "fs_native"])
def test_one_instance_finds_what_another_stored(cluster, home, mounted, kind):
    cluster.cv("mount", "--mode", "scratch", f":{home}/kv")
    settings = plugin(f"{home}/kv") if kind == "native_plugin" else dict(type=kind, base_path=str(mounted(f"{home}/kv")))
    with adapter(**settings) as first, adapter(**settings) as second:
        chunks = [chunk(n) for n in range(18)]
        store(first, KEYS[:18], chunks)
        assert found(second) == load(second, 18) == list(range(18))
        first.delete(KEYS[1:18])
        assert found(second) == [0]


def test_leader_killed(cluster, home):
    with adapter(**plugin(home)) as l2:
        chunks = [chunk(n) for n in range(20)]
        store(l2, KEYS[:10], chunks[:10])
        cluster.kill_leader()
        store(l2, KEYS[10:], chunks[10:])
        assert load(l2, 20) == list(range(20))
    cluster.cv("local", "up")
