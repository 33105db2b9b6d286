"""Two processes use one KV cache through LMCache's L2 adapter.

    kv_load.py run PATH SEED STORES   ask for prompts, and store what misses, until it has stored so many values
    kv_load.py judge VALUES LOG...    compare the hits with those of an exact LRU of so many values, on the same trace

run prints a line for each key: TIME KEY hit|miss|failed. A wrong value or ENOSPC ends it.
"""
import argparse
import collections
import json
import logging
import os
import random
import select
import sys
import time

CHUNKS, PROMPTS, FLOATS = 4, 150, 1 << 18


def exact_hits(capacity, trace):
    cache, hits = collections.OrderedDict(), 0
    for _, key, _ in trace:
        hits += key in cache
        cache[key] = cache.pop(key, None)
        if len(cache) > capacity:
            cache.popitem(last=False)
    return hits


def judge(capacity, logs):
    trace = sorted((float(when), key, what) for log in logs for when, key, what in map(str.split, open(log)))
    hits, exact = sum(what == "hit" for _, _, what in trace), exact_hits(capacity, trace)
    print(f"# {len(trace)} keys, {hits} hits; an exact LRU has {exact}")
    return 0 if hits >= 0.9 * exact > 0 else 1


class NoSpace(logging.Handler):
    def emit(self, record):
        print(record.getMessage(), file=sys.stderr)
        if "No space" in record.getMessage():
            os._exit(1)


def run(path, seed, stores):
    os.environ["LMCACHE_TRACK_USAGE"] = "false"
    import torch
    from lmcache.v1.distributed.api import ObjectKey
    from lmcache.v1.distributed.l2_adapters import config, create_l2_adapter
    from lmcache.v1.memory_management import MemoryFormat, MemoryObjMetadata, TensorMemoryObj

    def chunk(value):
        tensor = torch.full((FLOATS,), float(value))
        return TensorMemoryObj(tensor, MemoryObjMetadata(tensor.shape, tensor.dtype, 0, tensor.nbytes, 1, fmt=MemoryFormat.KV_2LTD), None)

    def keys(numbers):
        return [ObjectKey(chunk_hash=n.to_bytes(32, "big"), model_name="org/model", kv_rank=0) for n in numbers]

    def wait(fd):
        assert select.select([fd], [], [], 300)[0]
        os.eventfd_read(fd)

    torch.set_num_threads(1)
    logging.getLogger("curvine").addHandler(NoSpace())
    settings = dict(type="native_plugin", module_path="curvine.lmcache", class_name="Connector", adapter_params={"path": path})
    parser = argparse.ArgumentParser()
    config.add_l2_adapters_args(parser)
    l2 = create_l2_adapter(config.parse_args_to_l2_adapters_config(parser.parse_args(["--l2-adapter", json.dumps(settings)])).adapters[0])
    chance = random.Random(seed)
    while stores > 0:
        [prompt] = chance.choices(range(PROMPTS), [1 / (rank + 1) for rank in range(PROMPTS)])
        numbers = range(prompt * CHUNKS, (prompt + 1) * CHUNKS)
        chunks, began = [chunk(-1) for _ in numbers], time.time()
        task = l2.submit_load_task(keys(numbers), chunks)
        wait(l2.get_load_event_fd())
        found = l2.query_load_result(task)
        missing = [n for i, n in enumerate(numbers) if not found.test(i)]
        for n, got in zip(numbers, chunks):
            assert n in missing or bool((got.raw_data == n).all()), f"wrong bytes in value {n}"
        stored = True
        if missing:
            values = [chunk(n) for n in missing]
            task = l2.submit_store_task(keys(missing), values)
            wait(l2.get_store_event_fd())
            stored = l2.pop_completed_store_tasks()[task].is_successful()
            stores -= len(missing) * stored
        for n in numbers:
            print(began, n, "hit" if n not in missing else "miss" if stored else "failed", flush=True)
    l2.close()
    return 0


sys.exit(run(sys.argv[2], int(sys.argv[3]), int(sys.argv[4])) if sys.argv[1] == "run" else judge(int(sys.argv[2]), sys.argv[3:]))
