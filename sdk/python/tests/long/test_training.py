# SPDX-License-Identifier: Apache-2.0
import io
import itertools
import operator
import os
import random
import re
import subprocess
import sys
import tarfile
import tracemalloc
from pathlib import Path

import pytest
import s3fs
import torch
from torch.utils.data import DataLoader, DistributedSampler
from torchdata.stateful_dataloader import StatefulDataLoader

import curvine
from curvine.torch import IterableDataset, MapDataset, untar

COUNT = 101
data_of = operator.attrgetter("data")


@pytest.fixture
def samples(home, cvfs):
    contents = [b"%04d" % i * 1500 for i in range(COUNT)]
    cvfs.pipe({f"{home}/{i // 50}/{i:04}": data for i, data in enumerate(contents)})
    return contents


def epoch(loader):
    return [data for batch in loader for data in batch]


@pytest.mark.parametrize("start", ["fork", "forkserver", "spawn"])
def test_loader_processes(home, samples, start):
    options = dict(batch_size=8, num_workers=2, multiprocessing_context=start)
    by_index = MapDataset(home, data_of)
    assert by_index[-1] == samples[-1]  # the parent has a session
    assert epoch(DataLoader(by_index, **options)) == samples
    assert by_index.counters().read_bytes == (COUNT + 1) * 6000

    stream = IterableDataset(home, data_of, shuffle=True)
    in_flight = iter(stream)
    first = next(in_flight)
    loader = DataLoader(stream, persistent_workers=True, **options)
    orders = []
    for number in (0, 1, 0):
        stream.set_epoch(number)
        orders.append(epoch(loader))
    assert orders[0] == orders[2] != orders[1]
    assert sorted(orders[0]) == sorted(orders[1]) == sorted([first, *in_flight]) == samples


def test_ranks(home, samples, monkeypatch):
    monkeypatch.setenv("WORLD_SIZE", "3")
    shares = []
    for rank in range(3):
        monkeypatch.setenv("RANK", str(rank))
        stream = IterableDataset(home, data_of, shuffle=True)
        shares.append(epoch(DataLoader(stream, batch_size=8, num_workers=2)))
        assert len(shares[-1]) == len(stream) == 34
    assert sorted(set(sum(shares, []))) == samples
    by_index = MapDataset(home, data_of)
    assert epoch(DataLoader(by_index, batch_size=8, sampler=DistributedSampler(by_index, 3, 1, shuffle=False))) == samples[1::3]
    with pytest.raises(IndexError):
        by_index[COUNT]
    with pytest.raises(ValueError, match="rank 3 is not one of 3"):
        IterableDataset(home, rank=3)


def test_leader_killed_in_an_epoch(cluster, home, samples):
    batches = iter(DataLoader(IterableDataset(home, data_of, ahead=2), batch_size=4, num_workers=2))
    first = next(batches)
    cluster.kill_leader()
    assert sorted([*first, *epoch(batches)]) == samples
    cluster.cv("local", "up")


def test_the_whole_cluster_stops_in_an_epoch(cluster, home, bucket):
    contents = [b"%04d" % i * 1500 for i in range(COUNT)]
    s3fs.S3FileSystem(**bucket.options).pipe({f"{bucket.name}/{i:04}": data for i, data in enumerate(contents)})
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params)
    dataset = IterableDataset(bucket.url, data_of, ahead=2, shuffle=True, storage_options=bucket.options)
    loader = DataLoader(dataset, batch_size=4, num_workers=2)
    batches = iter(loader)
    first = next(batches)
    cluster.cv("local", "down", "--force")
    try:
        assert sorted([*first, *epoch(batches)]) == contents
        assert sorted(epoch(loader)) == contents  # with processes that have never reached the cluster
    finally:
        cluster.cv("local", "up")
    assert dataset.counters().read_bytes > 0 and dataset.counters().errors > 0


@pytest.mark.parametrize("recheck", [False, True])
def test_new_loader_processes_ask_the_master_nothing_for_warm_samples(home, bucket, recheck):
    for i in range(300):
        bucket.put(f"{i % 60}/{i}", bytes(5000))
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params | {"max_staleness": "1h"})
    dataset = MapDataset(f"{home}/b", data_of, ahead=2, recheck=recheck)
    loader = DataLoader(dataset, batch_size=10, shuffle=True, num_workers=2)
    epoch(loader)
    before = dataset.counters()
    assert epoch(loader) == [bytes(5000)] * 300
    assert dataset.counters().since(before).master_requests <= 30  # those of new sessions


@pytest.mark.parametrize("ranks, kind", [(1, "random"), (1, "distributed"), (10, "distributed"), (10, "stream")])
def test_each_epoch_costs_one_request_for_100_samples(home, tmp_path, steadily, ranks, kind):
    for i in range(1000 * ranks):
        (tmp_path / f"{i % 50}").mkdir(exist_ok=True)
        (tmp_path / f"{i % 50}/{i}").write_bytes(b"data")
    curvine.attach(f"file://{tmp_path}", f"{home}/b", params={"max_staleness": "1h"})
    epochs = itertools.count()

    def cost():
        if kind == "stream":
            dataset, sampler = IterableDataset(f"{home}/b", data_of, shuffle=True, rank=ranks - 1, world_size=ranks), None
        else:
            dataset = MapDataset(f"{home}/b", data_of)
            sampler = DistributedSampler(dataset, ranks, ranks - 1, seed=7) if kind == "distributed" else None
        if kind != "random":
            (sampler or dataset).set_epoch(next(epochs))
        loader = DataLoader(dataset, batch_size=4, sampler=sampler, shuffle=kind == "random", num_workers=2)
        assert epoch(loader) == [b"data"] * 1000
        return dataset.counters().master_requests

    steadily(cost, most=10)


def count_listing(rank, ranks, meeting, top, costs):
    torch.distributed.init_process_group("gloo", f"file://{meeting}", rank=rank, world_size=ranks)
    if rank == 0:
        assert len(MapDataset(f"{top}/0")) == 5  # the others make no such dataset
    curvine._ranks.QUIET_SECONDS = 600
    client = curvine.Client()
    dataset = MapDataset(top, data_of, client=client)
    costs[rank] = client.counters().master_requests
    assert dataset.__getitems__(range(250)) == [b"data"] * 250
    torch.distributed.barrier()


@pytest.mark.parametrize("ranks", [2, 4])
def test_one_rank_lists_for_all(home, cvfs, tmp_path, ranks):
    cvfs.pipe({f"{home}/{i % 50}/{i}": b"data" for i in range(250)})
    costs = torch.zeros(ranks, dtype=torch.int64).share_memory_()
    torch.multiprocessing.start_processes(count_listing, (ranks, tmp_path / "meeting", home, costs), ranks, start_method="fork")
    assert sorted(cost >= 50 for cost in costs.tolist()) == [False] * (ranks - 1) + [True]


def write_shard(path, contents):
    with curvine.open(path, "wb", parents=True) as file, tarfile.open(fileobj=file, mode="w") as archive:
        for number, data in enumerate(contents):
            member = tarfile.TarInfo(str(number))
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))


@pytest.mark.parametrize("workers", [0, 2])
@pytest.mark.parametrize("unpack", [None, untar])
def test_an_epoch_resumes(home, samples, workers, unpack):
    for shard in range(4):
        write_shard(f"{home}/{shard}.tar", samples[shard::4])

    def loader(seed=0):
        dataset = IterableDataset(home, data_of, pattern="*.tar" if unpack else "????", shuffle=True, seed=seed, unpack=unpack)
        dataset.set_epoch(3)
        return StatefulDataLoader(dataset, batch_size=4, num_workers=workers)

    first, second = loader(), loader()
    begun = epoch(itertools.islice(first, 15))
    second.load_state_dict(first.state_dict())
    assert begun + epoch(second) == epoch(loader())
    assert sorted(epoch(second)) == samples
    with pytest.raises(ValueError, match="other seed"):
        loader(1).dataset.load_state_dict(loader().dataset.state_dict())


def test_a_shard_is_never_in_memory(home):
    write_shard(f"{home}/large.tar", [bytes(1 << 20)] * 100)
    dataset = IterableDataset(home, data_of, unpack=untar)
    tracemalloc.start()
    total, (_, peak) = sum(map(len, dataset)), tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert total == 100 << 20 and peak < 10 << 20


def test_a_loader_process_takes_less_than_30_mib(home, cvfs, python):
    cvfs.pipe({f"{home}/{i}": bytes(size) for i, size in enumerate([16 << 10] * 500 + [1 << 20] * 100)})
    child = python("""if True:
        import re, sys, torch, curvine.torch
        def own():
            text = open("/proc/self/status").read()
            return sum(int(re.search(name + r":\\s+(\\d+)", text)[1]) for name in ("RssAnon", "RssShmem")) << 10
        def grown(sample):
            return own() - at_start
        def start(worker):
            global at_start
            at_start = own()
        dataset = curvine.torch.IterableDataset(sys.argv[1], grown, shuffle=True)
        print(max(torch.utils.data.DataLoader(dataset, batch_size=None, num_workers=1, worker_init_fn=start)))
    """, home)
    print("a loader process grew by", int(child.stdout) >> 10, "KiB")
    assert 0 < int(child.stdout) < 30 << 20


def test_the_example_trains_from_a_bucket(bucket):
    generator = random.Random(1)
    for i in range(400):
        bucket.put(f"{i % 10}/{i}", bytes(generator.randrange(128) + 127 * (p // 78 == i % 10) for p in range(784)))
    done = subprocess.run([sys.executable, Path(__file__).parents[2] / "examples/train.py", bucket.url], env=os.environ | bucket.environment,
                          check=True, stdout=subprocess.PIPE, text=True)
    (loss1, ratio1), (loss2, ratio2) = re.findall(r"loss (\S+), hit ratio (\S+)", done.stdout)
    assert (ratio1, ratio2) == ("0.00", "1.00")
    assert float(loss2) < float(loss1)
    assert curvine.torch.load("cv://digits-model.pt")["0.weight"].shape == torch.Size([64, 784])
