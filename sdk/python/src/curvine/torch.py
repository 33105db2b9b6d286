# SPDX-License-Identifier: Apache-2.0
"""PyTorch: datasets of files, and torch.save and torch.load. Distributed checkpoints are in curvine.checkpoint."""
import os
import sys
import threading
import zlib
from array import array
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from importlib import import_module
from itertools import islice
from typing import Any, NamedTuple, get_args

import torch
import torch.distributed
import torch.utils.data

from . import _client, _file, _operations as operations, _ranks, _samples, urls
from ._client import Client, Counters
from ._drive import wait
from ._operations import is_url_of_store
from ._routed import written_whole
from ._samples import Files, Remainder, Sample, Upcoming, untar
from ._shared_memory import Block
from ._url_samples import Objects

__all__ = ["IterableDataset", "MapDataset", "Sample", "load", "save", "untar"]

Source = str | os.PathLike[str] | Iterable[str]
LOADER_MEMORY = 8 << 20
COUNTER_ROWS = 257  # the main process, and each loader process


def _is_of_store(path: _file.Path, storage_options: dict[str, Any] | None) -> bool:
    if storage_options and not is_url_of_store(path):
        raise ValueError("storage_options are for the connector of a store's URL: give Curvine's settings as client")
    return is_url_of_store(path)


def _is_grouped() -> bool:
    return bool(torch.distributed.is_available() and torch.distributed.is_initialized())


def _world_size() -> int:
    return int(torch.distributed.get_world_size() if _is_grouped() else os.environ.get("WORLD_SIZE", 1))


class _Job(NamedTuple):
    """What a process knows about the ranks of its job."""

    rank: int | None
    world_size: int
    is_grouped: bool
    has_accelerator: bool


def _look_at_job() -> _Job:
    accelerate = sys.modules.get("accelerate.state")
    has_accelerator = bool(accelerate and accelerate.is_initialized())
    if _is_grouped():
        return _Job(torch.distributed.get_rank(), _world_size(), True, has_accelerator)
    rank = os.environ.get("RANK", 0 if _world_size() == 1 else None)
    return _Job(None if rank is None else int(rank), _world_size(), False, has_accelerator)


def _with_options(files: Files, storage_options: dict[str, Any]) -> Files:
    if isinstance(files, Objects):
        files.options = storage_options
    return files


def _find_files(client: Client, source: str | list[str], pattern: str, storage_options: dict[str, Any] | None) -> Files:
    """One rank lists a directory for all ranks that make its dataset together."""
    def find() -> Files:
        return Objects(client, source, pattern, storage_options or {}) if of_store else Files(client, source, pattern)

    of_store = _is_of_store(source if isinstance(source, str) else next(iter(source), ""), storage_options)
    get_store = getattr(torch.distributed.distributed_c10d, "_get_default_store", None) if _is_grouped() else None
    if not isinstance(source, str) or not get_store or _world_size() == 1 or torch.utils.data.get_worker_info():
        return find()
    top = None if of_store else wait(operations.attr(client._handle(), client._absolute(source)))  # ranks may use different clusters
    subject = (source, pattern, storage_options, top and (top.inode, top.btime_ns), os.geteuid(), tuple(client._settings),
               os.environ.get("TORCHELASTIC_RESTART_COUNT"))  # the store may outlive an attempt
    files = _ranks.share(get_store(), _world_size(), subject, lambda: _with_options(find(), {}))  # no credentials go to the store
    return _with_options(files, storage_options or {})


def _shuffled(places: Iterable[int], total: int, seed: int | None) -> "array[int]":
    """The files at these places of an epoch's order, which is that of a DistributedSampler."""
    indexes = array("q", places)
    if seed is not None and indexes:
        order = torch.randperm(total, generator=torch.Generator("cpu").manual_seed(seed), device="cpu")
        view = torch.frombuffer(indexes, dtype=torch.int64)
        view.copy_(order[view])
    return indexes


class _Meter:
    """Datasets share a client. Its counts go to the dataset that has read last."""

    def __init__(self) -> None:
        self.forget()

    def forget(self) -> None:
        self._lock = threading.RLock()
        self._reader: _Dataset | None = None
        self._before = Counters()

    def hand_to(self, reader: "_Dataset | None") -> None:
        if reader is self._reader:
            return
        with self._lock:
            last, now = self._reader, Counters()
            if last is not None:
                now = last._client.counters()
                last._count(now.since(self._before))
            if reader is not None and (last is None or reader._client is not last._client):
                now = reader._client.counters()
            self._reader, self._before = reader, now

    def follow(self, reader: "_Dataset", samples: Iterable[Any]) -> Iterator[Any]:
        try:
            self.hand_to(reader)
            for sample in samples:
                yield sample
                self.hand_to(reader)
        finally:
            self.hand_to(None)


_meter = _Meter()
os.register_at_fork(after_in_child=_meter.forget)


class _Forecast:
    """Says which files a MapDataset reads after a batch. A wrong forecast costs only requests.

    PyTorch gives a dataset one batch at a time. But a DistributedSampler takes the dataset's length as it begins an epoch, and its
    fields then say the whole order. They reach the loader processes in shared memory.
    """

    def __init__(self, files: Files) -> None:
        self._files = files
        self._shared = Block(4 * 8)  # world size or 0, rank, whether it shuffles, seed
        self._fields, self._order, self._place = [0, 0, 0, 0], array("q"), 0
        self._is_alone = _world_size() == 1

    def note(self, sampler: Any) -> None:
        seed = (int(sampler.seed + sampler.epoch) + (1 << 63)) % (1 << 64) - (1 << 63)
        self._shared.numbers[:] = array("q", [sampler.num_replicas, sampler.rank, int(sampler.shuffle), seed])

    def _find(self, batch: Sequence[int]) -> int | None:
        if (fields := self._shared.numbers.tolist()) != self._fields:
            world_size, rank, shuffles, seed = self._fields = fields
            places = _samples.positions(len(self._files), rank, world_size, "pad", 0, 1) if world_size else ()
            self._order, self._place = _shuffled(places, len(self._files), seed if shuffles else None), 0
        for start in self._place, 0:
            with suppress(ValueError):
                place = self._order.index(batch[0], start)
                if self._order[place:place + len(batch)].tolist() == list(batch):
                    self._place = place
                    return place
        self._order = array("q")  # another sampler is at work
        return None

    def after(self, batch: Sequence[int], missed: int) -> Sequence[int]:
        """The loader processes get the batches in rotation."""
        place, worker = self._find(batch), torch.utils.data.get_worker_info()
        if place is None:
            return self._files.around(missed) if self._is_alone and self._fields[0] <= 1 else ()
        step = len(batch) * (worker.num_workers if worker else 1)
        starts = range(place + step, len(self._order), step)[:-(-_samples.FILL // len(batch))]
        return [index for start in starts for index in self._order[start:start + len(batch)]]


class _Dataset:
    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None, pattern: str, ahead: int, client: Client | None,
                 storage_options: dict[str, Any] | None, recheck: bool) -> None:
        if ahead < 1:
            raise ValueError(f"ahead must be positive, not {ahead}")
        self._client = client or _client.default
        names = os.fspath(source) if isinstance(source, (str, os.PathLike)) else list(source)
        self._files = _find_files(self._client, names, pattern, storage_options)
        if recheck and isinstance(self._files, Objects):
            self._files.identities = _samples.Texts()
        self._transform, self._ahead = transform, ahead
        self._tickets = Block(self._files.ticket_bytes(recheck), is_cache=True)
        self._totals = Block(COUNTER_ROWS * len(Counters._fields) * 8)

    def path(self, index: int) -> str:
        return self._files.path(index)

    def counters(self) -> Counters:
        """What reading samples has cost, in this process and its loader processes. A batch or an epoch counts when it ends."""
        width = len(Counters._fields)
        return Counters(*(sum(self._totals.numbers[field::width]) for field in range(width)))

    def _count(self, counts: Counters) -> None:
        worker, totals = torch.utils.data.get_worker_info(), self._totals.numbers
        row = 1 + worker.id % (COUNTER_ROWS - 1) if worker else 0
        for at, count in enumerate(counts, row * len(counts)):
            totals[at] += count

    def _reader(self) -> Client:
        """A host has many loader processes."""
        if self._client is _client.default and torch.utils.data.get_worker_info():
            self._client._memory_limit = LOADER_MEMORY
        return self._client

    def _read(self, indexes: Sequence[int], upcoming: Upcoming | None = None) -> Generator[Any, None, None]:
        with closing(self._files.read(self._reader(), indexes, self._ahead, self._tickets.view, upcoming)) as samples:
            yield from _meter.follow(self, map(self._transform, samples) if self._transform else samples)


class MapDataset(_Dataset, torch.utils.data.Dataset):  # type: ignore[misc]
    """The files below a directory whose names match pattern, in a fixed order; or the given paths.

    An item is transform(Sample(path, data)). A DataLoader fetches the files of a batch at once, up to ahead of them.
    A DistributedSampler divides them among ranks.

    Each read is as fresh as an open(). With recheck=False a file is checked once, at or before its first read. So a read may get an
    object that has changed since.
    """

    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None = None, *, pattern: str = "*", ahead: int = 32,
                 client: Client | None = None, storage_options: dict[str, Any] | None = None, recheck: bool = True) -> None:
        super().__init__(source, transform, pattern, ahead, client, storage_options, recheck)
        self._forecast = _Forecast(self._files)

    def __len__(self) -> int:
        caller = sys._getframe().f_back
        if caller and caller.f_code is torch.utils.data.DistributedSampler.__iter__.__code__:
            self._forecast.note(caller.f_locals["self"])
        return len(self._files)

    def __getitem__(self, index: int) -> Any:
        return self.__getitems__([index])[0]

    def __getitems__(self, indexes: Sequence[int]) -> list[Any]:
        every = range(len(self._files))
        batch = [every[index] for index in indexes]
        return list(self._read(batch, partial(self._forecast.after, batch)))


class IterableDataset(_Dataset, torch.utils.data.IterableDataset):  # type: ignore[misc]
    """The same files as a stream. Each rank and loader process reads its own share, up to ahead files in advance.

    rank and world_size default to those of torch.distributed when an epoch begins, else to $RANK and $WORLD_SIZE. accelerate and the
    Trainer of Hugging Face divide the data themselves, so pass rank=0, world_size=1 there. Ranks must take equally many steps, so
    remainder "pad" repeats a few files and "drop" leaves a few out; "keep" reads each once. With shuffle, call set_epoch() before each epoch.

    With unpack, each file is a shard: unpack(open file) yields its samples, and the shard is never in memory as a whole.
    """

    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None = None, *, pattern: str = "*", ahead: int = 32,
                 shuffle: bool = False, seed: int = 0, rank: int | None = None, world_size: int | None = None, remainder: Remainder = "pad",
                 client: Client | None = None, storage_options: dict[str, Any] | None = None, recheck: bool = True,
                 unpack: Callable[[Any], Iterable[Any]] | None = None) -> None:
        self._rank, self._world_size = rank, world_size
        self._remainder: Remainder = remainder
        self._sender: tuple[_Job, int] | None = None  # the job as the pickling process saw it, and who has unpickled it
        job = _look_at_job()
        if job.is_grouped or (rank is not None and (world_size is not None or job.world_size > 1)):
            self._division()
        if remainder not in get_args(Remainder):
            raise ValueError(f"remainder must be pad, drop or keep, not {remainder!r}")
        super().__init__(source, transform, pattern, ahead, client, storage_options, recheck)
        self._seed = seed if shuffle else None
        self._shared = Block(2 * 8)  # the epoch, which persistent loader processes see change, and whether such processes read
        self._unpack, self._names_crc = unpack, zlib.crc32(self._files.names.letters)
        self._given = [0, 0]  # by the latest iterator: whole files, and samples of the next shard
        # Once the number of ranks has changed in this epoch: the first number, and how much of the lane was read before the last change.
        self._redivided: list[int] | None = None
        self._resumed: dict[str, Any] | None = None

    def __getstate__(self) -> dict[str, Any]:
        """A loader process that is not forked has neither the process group nor the accelerator."""
        return self.__dict__ | {"_sender": self._current_job()}

    def __setstate__(self, state: dict[str, Any]) -> None:
        self.__dict__ |= state | {"_sender": (state["_sender"], os.getpid())}

    def _current_job(self) -> _Job:
        if self._sender and self._sender[1] == os.getpid() and torch.utils.data.get_worker_info():
            return self._sender[0]
        return _look_at_job()

    def _division(self) -> tuple[int, int]:
        """Lightning and others make the process group after the dataset, so this is not decided before it is needed."""
        job = self._current_job()
        rank, world_size = job.rank if self._rank is None else self._rank, job.world_size if self._world_size is None else self._world_size
        if self._world_size == 1 and self._rank is None:
            rank = 0
        elif job.has_accelerator and job.world_size > 1 and self._world_size is None:
            raise ValueError("accelerate may divide this dataset among the ranks, and then they would see only a part of it. If the loader "
                             "goes through accelerator.prepare() or a Trainer, pass rank=0, world_size=1. Otherwise pass "
                             "rank=accelerator.process_index, world_size=accelerator.num_processes")
        if rank is None:
            raise ValueError(f"which of {world_size} ranks is this? Call torch.distributed.init_process_group() first, or pass rank "
                             "and world_size")
        if not 0 <= rank < world_size:
            raise ValueError(f"rank {rank} is not one of {world_size}")
        return rank, world_size

    def set_epoch(self, epoch: int) -> None:
        self._shared.numbers[0] = epoch

    def __len__(self) -> int:
        """The samples of this rank."""
        if self._unpack:
            raise TypeError("the number of samples in shards is not known")
        return _samples.count_for_rank(len(self._files), *self._division(), self._remainder)

    def _order(self) -> dict[str, Any]:
        """All that decides the samples of this process's lane (see positions_left), and must not change on resuming."""
        worker = torch.utils.data.get_worker_info()
        return {"files": len(self._files), "remainder": self._remainder, "names": self._names_crc, "seed": self._seed,
                "worker": worker.id if worker else 0, "workers": worker.num_workers if worker else 1}

    def state_dict(self) -> dict[str, Any]:
        """How far this process has come. With loader processes, torchdata's StatefulDataLoader calls this in each."""
        if self._shared.numbers[1] and not torch.utils.data.get_worker_info():
            raise RuntimeError("the loader processes have the state: use state_dict() of torchdata's StatefulDataLoader")
        if self._resumed and self._resumed["epoch"] == self._shared.numbers[0]:
            return dict(self._resumed)
        rank, world_size = self._division()
        return self._order() | {"rank": rank, "world_size": world_size, "epoch": self._shared.numbers[0], "given": list(self._given),
                                "redivided": self._redivided}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """The next iterator of that epoch goes on from there.

        With another number of ranks, give each the state of any old rank. Those must have taken equally many samples.
        """
        if differing := [name for name, value in self._order().items() if state[name] != value]:
            raise ValueError(f"cannot resume: the state has other {', '.join(differing)}")
        self.set_epoch(state["epoch"])
        self._resumed = dict(state)

    def _resume(self, state: dict[str, Any], world_size: int) -> None:
        if any(state[name] != value for name, value in self._order().items()):
            raise ValueError("cannot resume: the state is of another number of loader processes")
        self._given, self._redivided = list(state["given"]), state.get("redivided")
        if state["world_size"] != world_size:  # shards that were begun are read again
            division, done = self._redivided or (state["world_size"], 0)
            self._given, self._redivided = [0, 0], [division, done + state["given"][0] * state["world_size"]]

    def _whole_files(self, indexes: Sequence[int], given: list[int]) -> Iterator[Any]:
        with closing(self._read(indexes)) as samples:
            for sample in samples:
                given[0] += 1
                yield sample

    def _shards(self, indexes: Sequence[int], given: list[int], unpack: Callable[[Any], Iterable[Any]]) -> Iterator[Any]:
        for index in indexes:
            with self._files.open(self._reader(), index) as file:
                for sample in islice(unpack(file), given[1], None):
                    given[1] += 1
                    yield self._transform(sample) if self._transform else sample
            given[:] = given[0] + 1, 0

    def __iter__(self) -> Iterator[Any]:
        worker, epoch, total = torch.utils.data.get_worker_info(), self._shared.numbers[0], len(self._files)
        rank, world_size = self._division()
        self._given, self._redivided = [0, 0], None
        if self._resumed and self._resumed["epoch"] == epoch:
            self._resume(self._resumed, world_size)
        self._resumed = None
        self._shared.numbers[1] = bool(worker)
        share = rank, world_size, self._remainder, worker.id if worker else 0, worker.num_workers if worker else 1
        places: Iterable[int] = _samples.positions(total, *share)
        if self._redivided:
            places = _samples.positions_left(total, self._redivided[0], self._redivided[1], *share)
        rest = _shuffled(places, total, None if self._seed is None else self._seed + epoch)[self._given[0]:]
        return _meter.follow(self, self._shards(rest, self._given, self._unpack)) if self._unpack else self._whole_files(rest, self._given)


def save(obj: object, path: _file.Path, *, client: Client | None = None, storage_options: dict[str, Any] | None = None,
         **options: Any) -> None:
    """torch.save(). Readers find the old file or all of the new one, and it survives a power cut when this returns."""
    if _is_of_store(path, storage_options):
        url = os.fsdecode(path)
        with written_whole(urls.file_system(url, client, storage_options or {}), url) as file:
            torch.save(obj, file, **options)
        return
    with _file.open(path, "wb", client=client, publish=True, parents=True) as file:
        torch.save(obj, file, **options)


def load(path: _file.Path, *, client: Client | None = None, storage_options: dict[str, Any] | None = None, **options: Any) -> Any:
    """torch.load(), which also takes a .safetensors file. There is no descriptor to map, so mmap is ignored."""
    if _is_of_store(path, storage_options):
        url = os.fsdecode(path)
        file = urls.file_system(url, client, storage_options or {}).open(url)
    else:
        file = _file.open(path, "rb", client=client, one_state=True)
    with file:
        if not os.fsdecode(path).endswith(".safetensors"):
            return torch.load(file, **options | {"mmap": False})
        device = options.get("map_location")
        if not isinstance(device, (str, torch.device, type(None))):
            raise TypeError("for a .safetensors file, map_location must be a device")
        tensors = import_module("safetensors.torch").load(file.read())
        return {name: tensor.to(device or "cpu") for name, tensor in tensors.items()}
