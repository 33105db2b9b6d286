"""The ranks of a job that reads a data set with curvine.torch.

    sampler.py SOURCE ENDPOINT RANKS

It prints a line when the ranks have met. Each line of its input is the seed of an epoch, and it prints how many samples were right.
The ranks make their dataset in the first epoch.
"""
import multiprocessing
import os
import sys
import tempfile
from multiprocessing.connection import Connection

import s3fs  # noqa: F401  all ranks share its memory
import torch
import torch.distributed
from torch.utils.data import DataLoader, DistributedSampler

import curvine.torch

source, endpoint, ranks = sys.argv[1], sys.argv[2], int(sys.argv[3])


def is_right(sample: curvine.torch.Sample) -> int:
    return int(sample.data.startswith(b"%d\0" % (int(sample.path[-7:]) % 251 + 1)))


def work(rank: int, store: str, parent: Connection) -> None:
    torch.distributed.init_process_group("gloo", store=torch.distributed.FileStore(store, ranks), rank=rank, world_size=ranks)
    options = {"endpoint_url": endpoint, "key": "K", "secret": "S"} if "://" in source else None
    dataset = None
    parent.send(0)
    while seed := parent.recv():
        dataset = dataset or curvine.torch.MapDataset(source, is_right, storage_options=options, client=curvine.Client(fallback_after=300))
        sampler = DistributedSampler(dataset, seed=seed)
        parent.send(sum(int(batch.sum()) for batch in DataLoader(dataset, batch_size=10, sampler=sampler)))


os.environ["GLOO_SOCKET_IFNAME"] = "lo"
with tempfile.TemporaryDirectory(dir=".") as top:
    pipes = []
    for number in range(ranks):
        ours, theirs = multiprocessing.Pipe()
        multiprocessing.get_context("fork").Process(target=work, args=(number, f"{top}/store", theirs), daemon=True).start()
        theirs.close()
        pipes.append(ours)
    print(sum(pipe.recv() for pipe in pipes), flush=True)
    for line in sys.stdin:
        for pipe in pipes:
            pipe.send(int(line))
        print(sum(pipe.recv() for pipe in pipes), flush=True)
