# SPDX-License-Identifier: Apache-2.0
"""PyTorch: datasets of files, and torch.save and torch.load. Distributed checkpoints are in curvine.checkpoint."""
import ctypes
import os
import shutil
import sys
import zlib
from array import array
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from itertools import islice
from typing import Any, get_args

import torch
import torch.distributed
import torch.utils.data

from . import _file, _operations as operations, _ranks, _samples, urls
from ._client import Client, Counters
from ._drive import wait
from ._operations import is_url_of_store
from ._routed import written_whole
from ._samples import Files, Remainder, Sample, Upcoming, untar
from ._url_samples import Objects

__all__ = ["IterableDataset", "MapDataset", "Sample", "load", "save", "untar"]

Source = str | os.PathLike[str] | Iterable[str]
LOADER_MEMORY = 8 << 20
COUNTER_ROWS = 257  # the main process, and each loader process


def _is_of_store(path: _file.Path, storage_options: dict[str, Any] | None) -> bool:
    if storage_options and not is_url_of_store(path):
        raise ValueError("storage_options are for the connector of a store's URL: give Curvine's settings as client")
    return is_url_of_store(path)


def _shared_tickets(size: int) -> Any:
    """Loaders pass their batches through /dev/shm, too, and a container has little of it."""
    with suppress(OSError, RuntimeError):
        if size <= shutil.disk_usage("/dev/shm").free // 8:
            return torch.zeros(size, dtype=torch.uint8).share_memory_()
    _file.log.warning("each sample costs requests to the master, since /dev/shm has less than %d bytes free: enlarge it", 8 * size)
    return torch.zeros(0, dtype=torch.uint8)


def _is_grouped() -> bool:
    return bool(torch.distributed.is_available() and torch.distributed.is_initialized())


def _world_size() -> int:
    return int(torch.distributed.get_world_size() if _is_grouped() else os.environ.get("WORLD_SIZE", 1))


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


def _share_of(total: int, rank: int, world_size: int, remainder: Remainder, seed: int | None, worker: int = 0,
              workers: int = 1) -> "array[int]":
    """The files that one loader process reads in an epoch. With one worker, a DistributedSampler gives the same."""
    indexes = array("q", _samples.positions(total, rank, world_size, remainder, worker, workers))
    if seed is not None and indexes:
        order = torch.randperm(total, generator=torch.Generator().manual_seed(seed))
        view = torch.frombuffer(indexes, dtype=torch.int64)
        view.copy_(order[view])
    return indexes


class _Forecast:
    """Says which files a MapDataset reads after a batch. A wrong forecast costs only requests.

    PyTorch gives a dataset one batch at a time. But a DistributedSampler takes the dataset's length as it begins an epoch, and its
    fields then say the whole order. They reach the loader processes in shared memory.
    """

    def __init__(self, files: Files) -> None:
        self._files = files
        self._shared = torch.zeros(4, dtype=torch.int64).share_memory_()  # world size or 0, rank, whether it shuffles, seed
        self._fields, self._order, self._place = [0, 0, 0, 0], array("q"), 0
        self._is_alone = _world_size() == 1

    def note(self, sampler: Any) -> None:
        seed = (int(sampler.seed + sampler.epoch) + (1 << 63)) % (1 << 64) - (1 << 63)
        self._shared.copy_(torch.tensor([sampler.num_replicas, sampler.rank, int(sampler.shuffle), seed]))

    def _find(self, batch: Sequence[int]) -> int | None:
        if (fields := self._shared.tolist()) != self._fields:
            world_size, rank, shuffles, seed = self._fields = fields
            self._order, self._place = _share_of(len(self._files), rank, world_size, "pad", seed if shuffles else None), 0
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
        self._client = client or Client(memory_bytes=LOADER_MEMORY)
        names = os.fspath(source) if isinstance(source, (str, os.PathLike)) else list(source)
        self._files = _find_files(self._client, names, pattern, storage_options)
        if recheck and isinstance(self._files, Objects):
            self._files.identities = _samples.Texts()
        self._transform, self._ahead = transform, ahead
        self._tickets = _shared_tickets(self._files.ticket_bytes(recheck))
        self._totals = torch.zeros(COUNTER_ROWS, len(Counters._fields), dtype=torch.int64).share_memory_()

    def path(self, index: int) -> str:
        return self._files.path(index)

    def counters(self) -> Counters:
        """What reading samples has cost, in this process and its loader processes. A batch or an epoch counts when it ends."""
        return Counters(*self._totals.sum(0).tolist())

    def _read(self, indexes: Sequence[int], upcoming: Upcoming | None = None) -> Generator[Any, None, None]:
        tickets: Any = (ctypes.c_char * len(self._tickets)).from_address(self._tickets.data_ptr())
        tickets.owner = self._tickets  # a request that is abandoned may outlive the dataset
        with self._counting(), closing(self._files.read(self._client, indexes, self._ahead, memoryview(tickets), upcoming)) as samples:
            yield from map(self._transform, samples) if self._transform else samples

    @contextmanager
    def _counting(self) -> Iterator[None]:
        worker = torch.utils.data.get_worker_info()
        before = self._client.counters()
        try:
            yield
        finally:
            row = 1 + worker.id % (COUNTER_ROWS - 1) if worker else 0
            self._totals[row] += torch.tensor(self._client.counters().since(before))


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

    rank and world_size default to those of torch.distributed, else to $RANK and $WORLD_SIZE. Ranks must take equally many steps, so
    remainder "pad" repeats a few files and "drop" leaves a few out; "keep" reads each once. With shuffle, call set_epoch() before each epoch.

    With unpack, each file is a shard: unpack(open file) yields its samples, and the shard is never in memory as a whole.
    """

    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None = None, *, pattern: str = "*", ahead: int = 32,
                 shuffle: bool = False, seed: int = 0, rank: int | None = None, world_size: int | None = None, remainder: Remainder = "pad",
                 client: Client | None = None, storage_options: dict[str, Any] | None = None, recheck: bool = True,
                 unpack: Callable[[Any], Iterable[Any]] | None = None) -> None:
        if rank is None:
            rank = torch.distributed.get_rank() if _is_grouped() else int(os.environ.get("RANK", 0))
        if world_size is None:
            world_size = _world_size()
        if not 0 <= rank < world_size:
            raise ValueError(f"rank {rank} is not one of {world_size}")
        if remainder not in get_args(Remainder):
            raise ValueError(f"remainder must be pad, drop or keep, not {remainder!r}")
        super().__init__(source, transform, pattern, ahead, client, storage_options, recheck)
        self._share = (len(self._files), rank, world_size, remainder)
        self._seed = seed if shuffle else None
        self._epoch = torch.zeros((), dtype=torch.int64).share_memory_()  # persistent loader processes see it change
        self._in_workers = torch.zeros((), dtype=torch.bool).share_memory_()
        self._unpack, self._names_crc = unpack, zlib.crc32(self._files.names.letters)
        self._given = [0, 0]  # by the latest iterator: whole files, and samples of the next shard
        self._resumed_epoch: int | None = None

    def set_epoch(self, epoch: int) -> None:
        self._epoch.fill_(epoch)

    def __len__(self) -> int:
        """The samples of this rank."""
        if self._unpack:
            raise TypeError("the number of samples in shards is not known")
        return _samples.count_for_rank(*self._share)

    def _order(self) -> dict[str, Any]:
        """All that decides which samples this process gives in an epoch."""
        worker = torch.utils.data.get_worker_info()
        return dict(zip(("files", "rank", "world_size", "remainder"), self._share), names=self._names_crc, seed=self._seed,
                    worker=worker.id if worker else 0, workers=worker.num_workers if worker else 1)

    def state_dict(self) -> dict[str, Any]:
        """How far this process has come. With loader processes, torchdata's StatefulDataLoader calls this in each."""
        if self._in_workers and not torch.utils.data.get_worker_info():
            raise RuntimeError("the loader processes have the state: use state_dict() of torchdata's StatefulDataLoader")
        return self._order() | {"epoch": int(self._epoch), "given": list(self._given)}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """The next iterator of that epoch goes on from there."""
        if differing := [name for name, value in self._order().items() if state[name] != value]:
            raise ValueError(f"cannot resume: the state has other {', '.join(differing)}")
        self.set_epoch(state["epoch"])
        self._given, self._resumed_epoch = list(state["given"]), state["epoch"]
        self._resumed_order = self._order()

    def _whole_files(self, indexes: Sequence[int], given: list[int]) -> Iterator[Any]:
        with closing(self._read(indexes)) as samples:
            for sample in samples:
                given[0] += 1
                yield sample

    def _shards(self, indexes: Sequence[int], given: list[int], unpack: Callable[[Any], Iterable[Any]]) -> Iterator[Any]:
        for index in indexes:
            with self._counting(), self._files.open(self._client, index) as file:
                for sample in islice(unpack(file), given[1], None):
                    given[1] += 1
                    yield self._transform(sample) if self._transform else sample
            given[:] = given[0] + 1, 0

    def __iter__(self) -> Iterator[Any]:
        worker = torch.utils.data.get_worker_info()
        if self._resumed_epoch != int(self._epoch):
            self._given = [0, 0]
        elif self._resumed_order != self._order():
            raise ValueError("cannot resume: the state is of another number of loader processes")
        self._resumed_epoch = None
        self._in_workers.fill_(bool(worker))
        seed = None if self._seed is None else self._seed + int(self._epoch)
        indexes = _share_of(*self._share, seed, *((worker.id, worker.num_workers) if worker else (0, 1)))
        rest = indexes[self._given[0]:]
        return self._shards(rest, self._given, self._unpack) if self._unpack else self._whole_files(rest, self._given)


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
    """torch.load()."""
    if _is_of_store(path, storage_options):
        url = os.fsdecode(path)
        file = urls.file_system(url, client, storage_options or {}).open(url)
    else:
        file = _file.open(path, "rb", client=client, one_state=True)
    with file:
        return torch.load(file, **options)
