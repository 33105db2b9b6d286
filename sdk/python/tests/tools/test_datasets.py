# SPDX-License-Identifier: Apache-2.0
"""The datasets in the latest training frameworks."""
import itertools
import operator
import os
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Any

import pytest
import safetensors.torch
import torch
import torch.utils.serialization
from torch.utils.data import ConcatDataset, DataLoader
from torchdata.stateful_dataloader import StatefulDataLoader

import curvine.checkpoint
import curvine.torch
from curvine.torch import IterableDataset, MapDataset

data_of = operator.attrgetter("data")


@pytest.fixture
def numbers(home: str, cvfs: Any) -> list[bytes]:
    cvfs.pipe({f"{home}/{n:02}": b"%02d" % n for n in range(64)})
    return [b"%02d" % n for n in range(64)]


@pytest.mark.parametrize("framework, epochs", [("ddp", 1), ("accelerate", 2), ("trainer", 2), ("lightning", 2)])
def test_the_ranks_together_see_each_sample_once(framework: str, epochs: int, home: str, numbers: list[bytes], tmp_path: Path) -> None:
    torchrun = ["-m", "torch.distributed.run", "--nproc-per-node=2", "--master-addr=127.0.0.1"]
    launcher = [] if framework == "lightning" else torchrun  # it starts its other ranks itself, after the datasets are made
    subprocess.run([sys.executable, *launcher, Path(__file__).with_name("ranks.py"), framework, home], cwd=tmp_path, check=True, timeout=600)
    shares = [(tmp_path / f"seen.{rank}").read_text().split() for rank in range(2)]
    assert Counter(map(int, sum(shares, []))) == dict.fromkeys(range(64), epochs) and len(shares[0]) == len(shares[1])


@pytest.mark.parametrize("workers", [0, 2])
def test_an_epoch_resumes_with_other_numbers_of_ranks(home: str, numbers: list[bytes], workers: int) -> None:
    seen: list[bytes] = []
    state = None
    for ranks, steps in (4, 3), (3, 2), (3, 1), (2, None):
        loaders = [StatefulDataLoader(IterableDataset(home, data_of, shuffle=True, rank=rank, world_size=ranks), batch_size=2,
                                      num_workers=workers, multiprocessing_context="fork" if workers else None) for rank in range(ranks)]
        for loader in loaders:
            if state:
                loader.load_state_dict(state)
            seen += itertools.chain.from_iterable(itertools.islice(loader, steps))
        state = loaders[0].state_dict()
    assert sorted(seen) == numbers


def test_a_default_device(home: str, numbers: list[bytes]) -> None:
    with torch.device("meta"):
        assert MapDataset(home)[5].data == numbers[5]
        assert sorted(IterableDataset(home, data_of, shuffle=True)) == numbers


def test_a_mix_of_a_thousand(home: str, numbers: list[bytes]) -> None:
    MapDataset(home)[0]
    before = len(os.listdir("/proc/self/fd"))
    mix = ConcatDataset([MapDataset([f"{home}/{n % 64:02}"], data_of) for n in range(1000)])
    assert len(os.listdir("/proc/self/fd")) - before < 10
    loader = DataLoader(mix, batch_size=50, num_workers=1, multiprocessing_context="forkserver")
    assert [data for batch in loader for data in batch] == (numbers * 16)[:1000]
    assert {dataset.counters().read_bytes for dataset in mix.datasets} == {2}


def test_interleaved_streams_count_each_byte_once(home: str, numbers: list[bytes]) -> None:
    streams = [IterableDataset(home) for _ in range(3)]
    assert len(list(zip(*streams, strict=True))) == 64
    assert sum(stream.counters().read_bytes for stream in streams) == 3 * 64 * 2


def test_load_takes_safetensors_and_a_default_of_mmap(home: str, cvfs: Any) -> None:
    cvfs.pipe(f"{home}/m.safetensors", safetensors.torch.save({"w": torch.arange(3)}))
    curvine.torch.save({"w": torch.arange(3)}, f"{home}/m.pt")
    with torch.utils.serialization.config.patch({"load.mmap": True}):
        assert [curvine.torch.load(f"{home}/m.{kind}")["w"].tolist() for kind in ("safetensors", "pt")] == [[0, 1, 2]] * 2


def test_a_checkpoint_below_a_mount_reaches_the_bucket(home: str, mounted: Any, tmp_path: Path) -> None:
    (tmp_path / "store").mkdir()
    curvine.attach(f"file://{tmp_path}/store", f"{home}/run", mode="fs")
    step = mounted(f"{home}/run") / "step"
    torch.distributed.checkpoint.save({"w": torch.ones(9)}, storage_writer=curvine.checkpoint.Writer(step), no_dist=True)
    curvine.flush(step)
    assert (tmp_path / "store/step/.metadata").exists()
