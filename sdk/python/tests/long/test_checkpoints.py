# SPDX-License-Identifier: Apache-2.0
import inspect
import os
import signal

import pytest
import torch
import torch.distributed.checkpoint as dcp
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import Shard, distribute_tensor

import curvine.torch
from curvine.checkpoint import Reader, Writer

pytestmark = pytest.mark.filterwarnings("ignore:.*(existing checkpoint|single process)")


def state(value):
    return {name: torch.full((300_000,), float(value)) for name in "abcd"}


def loaded(reader):
    into = state(-1)
    dcp.load(into, storage_reader=reader)
    return torch.cat(list(into.values())).unique().tolist()


class Interrupted(dcp.DefaultSavePlanner):
    """Calls trouble() before the tensor of that name is written."""

    def __init__(self, name, trouble):
        super().__init__()
        self.name, self.trouble = name, trouble

    def resolve_data(self, item):
        if item.index.fqn == self.name:
            self.trouble()
        return super().resolve_data(item)


def test_torch_save_is_whole_or_absent(home, cvfs):
    path = f"cv:/{home}/run/model.pt"
    curvine.torch.save(state(1), path)
    with pytest.raises(Exception, match="pickle|local"):
        curvine.torch.save({**state(2), "bad": lambda: 0}, path)
    assert curvine.torch.load(path)["d"].unique().tolist() == [1]
    assert cvfs.ls(f"{home}/run", detail=False) == [f"{home}/run/model.pt"]


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
@pytest.mark.parametrize("threads", [1, 4])
def test_a_failed_save_leaves_the_old_checkpoint(home, cvfs, threads):
    def writer():
        return Writer(f"cv:/{home}", thread_count=threads, single_file_per_rank=False)

    dcp.save(state(1), storage_writer=writer())
    for name in "abcd":
        with pytest.raises(dcp.CheckpointException):
            dcp.save(state(2), storage_writer=writer(), planner=Interrupted(name, lambda: 1 / 0))
        assert loaded(Reader(home)) == [1]
    dcp.async_save(state(3), storage_writer=writer()).result()
    assert loaded(Reader(home)) == [3]
    assert len(cvfs.ls(home)) == 5


def save_and_die(home):
    dcp.save(state(2), storage_writer=Writer(home, single_file_per_rank=False), planner=Interrupted("c", lambda: os.kill(os.getpid(), 9)))


def test_a_killed_writer_leaves_the_old_checkpoint(home, mounted):
    dcp.save(state(1), storage_writer=Writer(home, single_file_per_rank=False))
    child = torch.multiprocessing.get_context("spawn").Process(target=save_and_die, args=(home,))
    child.start()
    child.join()
    assert child.exitcode == -signal.SIGKILL
    assert loaded(Reader(home)) == loaded(dcp.FileSystemReader(mounted(home))) == [1]


def test_leader_killed_in_a_save(cluster, home):
    dcp.save(state(1), storage_writer=Writer(home, single_file_per_rank=False), planner=Interrupted("c", cluster.kill_leader))
    assert loaded(Reader(home)) == [1]
    cluster.cv("local", "up")


def save_shard(rank, home, meeting):
    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    torch.distributed.init_process_group("gloo", init_method=f"file://{meeting}", rank=rank, world_size=2)
    mesh = init_device_mesh("cpu", (2,))
    for step in (1, 2):
        dcp.save({"w": distribute_tensor(torch.arange(100_000.0) * step, mesh, [Shard(0)])}, storage_writer=Writer(home))
    torch.distributed.barrier()
    # PyTorch 2.5 can hang when it destroys the group: it holds the GIL and joins Gloo's threads, which need the GIL to free tensors.
    os._exit(0)


def test_two_ranks_write_what_one_reads(home, cvfs, tmp_path):
    torch.multiprocessing.spawn(save_shard, (home, tmp_path / "meeting"), nprocs=2)
    into = {"w": torch.zeros(100_000)}
    dcp.load(into, storage_reader=Reader(home))
    assert into["w"].equal(torch.arange(100_000.0) * 2)
    assert len(cvfs.ls(home)) == 3


@pytest.mark.skipif("use_collectives" not in inspect.signature(dcp.save).parameters, reason="this PyTorch has no such save")
def test_saves_with_and_without_collectives_replace_each_other(home):
    for value, collective in enumerate([True, False, True]):
        dcp.save(state(value), storage_writer=Writer(home), use_collectives=collective)
        assert loaded(Reader(home)) == [value]


def test_torch_save_and_load_take_the_url_of_a_bucket(home, bucket):
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params)
    url, options = f"{bucket.url}/model.pt", {"client": curvine.Client(fallback_after=60), "storage_options": bucket.options}
    curvine.torch.save(state(1), url, **options)
    with pytest.raises(Exception, match="pickle|local"):
        curvine.torch.save({**state(2), "bad": lambda: 0}, url, **options)
    assert curvine.torch.load(url, **options)["d"].unique().tolist() == [1]
    assert options["client"].url_counters().read_bytes > 4_000_000
    options["client"].close()
