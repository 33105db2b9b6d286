# SPDX-License-Identifier: Apache-2.0
"""PyTorch: datasets of files, and torch.save and torch.load. Distributed checkpoints are in curvine.checkpoint."""
import ctypes
import os
import shutil
import zlib
from array import array
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from itertools import islice
from typing import Any, get_args

import torch
import torch.distributed
import torch.utils.data

from . import _file, _samples, urls
from ._client import Client, Counters
from ._operations import is_url_of_store
from ._routed import written_whole
from ._samples import Files, Remainder, Sample, untar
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


class _Dataset:
    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None, pattern: str, ahead: int, client: Client | None,
                 storage_options: dict[str, Any] | None, recheck: bool) -> None:
        if ahead < 1:
            raise ValueError(f"ahead must be positive, not {ahead}")
        self._client = client or Client(memory_bytes=LOADER_MEMORY)
        names = os.fspath(source) if isinstance(source, (str, os.PathLike)) else list(source)
        of_store = _is_of_store(names if isinstance(names, str) else next(iter(names), ""), storage_options)
        self._files = Objects(self._client, names, pattern, storage_options or {}) if of_store else Files(self._client, names, pattern)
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

    def _read(self, indexes: Sequence[int]) -> Generator[Any, None, None]:
        tickets: Any = (ctypes.c_char * len(self._tickets)).from_address(self._tickets.data_ptr())
        tickets.owner = self._tickets  # a request that is abandoned may outlive the dataset
        with self._counting(), closing(self._files.read(self._client, indexes, self._ahead, memoryview(tickets))) as samples:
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

    Each read is as fresh as an open(). With recheck=False only the first is, so later epochs may get an object that has changed since.
    """

    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None = None, *, pattern: str = "*", ahead: int = 32,
                 client: Client | None = None, storage_options: dict[str, Any] | None = None, recheck: bool = True) -> None:
        super().__init__(source, transform, pattern, ahead, client, storage_options, recheck)

    def __len__(self) -> int:
        return len(self._files)

    def __getitem__(self, index: int) -> Any:
        return self.__getitems__([index])[0]

    def __getitems__(self, indexes: Sequence[int]) -> list[Any]:
        return list(self._read([range(len(self))[index] for index in indexes]))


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
        grouped = torch.distributed.is_available() and torch.distributed.is_initialized()
        if rank is None:
            rank = torch.distributed.get_rank() if grouped else int(os.environ.get("RANK", 0))
        if world_size is None:
            world_size = torch.distributed.get_world_size() if grouped else int(os.environ.get("WORLD_SIZE", 1))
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
        indexes = array("q", _samples.positions(*self._share, *((worker.id, worker.num_workers) if worker else (0, 1))))
        if self._seed is not None and indexes:
            order = torch.randperm(len(self._files), generator=torch.Generator().manual_seed(self._seed + int(self._epoch)))
            view = torch.frombuffer(indexes, dtype=torch.int64)
            view.copy_(order[view])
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
