# SPDX-License-Identifier: Apache-2.0
"""PyTorch: datasets of files, and torch.save and torch.load. Distributed checkpoints are in curvine.checkpoint."""
import os
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from typing import Any, get_args

import torch
import torch.distributed
import torch.utils.data

from . import _file, _samples
from ._client import Client, Counters
from ._samples import Files, Remainder, Sample

__all__ = ["IterableDataset", "MapDataset", "Sample", "load", "save"]

Source = str | os.PathLike[str] | Iterable[str]
LOADER_MEMORY = 8 << 20
COUNTER_ROWS = 257  # the main process, and each loader process


class _Dataset:
    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None, pattern: str, ahead: int, client: Client | None) -> None:
        if ahead < 1:
            raise ValueError(f"ahead must be positive, not {ahead}")
        self._client = client or Client(memory_bytes=LOADER_MEMORY)
        self._files = Files(self._client, source, pattern)
        self._transform, self._ahead = transform, ahead
        self._totals = torch.zeros(COUNTER_ROWS, len(Counters._fields), dtype=torch.int64).share_memory_()

    def path(self, index: int) -> str:
        return self._files.path(index)

    def counters(self) -> Counters:
        """What reading samples has cost, in this process and its loader processes. A batch or an epoch counts when it ends."""
        return Counters(*self._totals.sum(0).tolist())

    def _read(self, indexes: Sequence[int]) -> Iterator[Any]:
        worker = torch.utils.data.get_worker_info()
        before = self._client.counters()
        try:
            with closing(self._files.read(self._client, indexes, self._ahead)) as samples:
                yield from map(self._transform, samples) if self._transform else samples
        finally:
            row = 1 + worker.id % (COUNTER_ROWS - 1) if worker else 0
            self._totals[row] += torch.tensor(self._client.counters().since(before))


class MapDataset(_Dataset, torch.utils.data.Dataset):  # type: ignore[misc]
    """The files below a directory whose names match pattern, in a fixed order; or the given paths.

    An item is transform(Sample(path, data)). A DataLoader fetches the files of a batch at once, up to ahead of them.
    A DistributedSampler divides them among ranks.
    """

    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None = None, *, pattern: str = "*", ahead: int = 32,
                 client: Client | None = None) -> None:
        super().__init__(source, transform, pattern, ahead, client)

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
    """

    def __init__(self, source: Source, transform: Callable[[Sample], Any] | None = None, *, pattern: str = "*", ahead: int = 32,
                 shuffle: bool = False, seed: int = 0, rank: int | None = None, world_size: int | None = None, remainder: Remainder = "pad",
                 client: Client | None = None) -> None:
        grouped = torch.distributed.is_available() and torch.distributed.is_initialized()
        if rank is None:
            rank = torch.distributed.get_rank() if grouped else int(os.environ.get("RANK", 0))
        if world_size is None:
            world_size = torch.distributed.get_world_size() if grouped else int(os.environ.get("WORLD_SIZE", 1))
        if not 0 <= rank < world_size:
            raise ValueError(f"rank {rank} is not one of {world_size}")
        if remainder not in get_args(Remainder):
            raise ValueError(f"remainder must be pad, drop or keep, not {remainder!r}")
        super().__init__(source, transform, pattern, ahead, client)
        self._share = (len(self._files), rank, world_size, remainder)
        self._seed = seed if shuffle else None
        self._epoch = torch.zeros((), dtype=torch.int64).share_memory_()  # persistent loader processes see it change

    def set_epoch(self, epoch: int) -> None:
        self._epoch.fill_(epoch)

    def __len__(self) -> int:
        """The samples of this rank."""
        return _samples.count_for_rank(*self._share)

    def __iter__(self) -> Iterator[Any]:
        worker = torch.utils.data.get_worker_info()
        indexes = array("q", _samples.positions(*self._share, *((worker.id, worker.num_workers) if worker else (0, 1))))
        if self._seed is not None and indexes:
            order = torch.randperm(len(self._files), generator=torch.Generator().manual_seed(self._seed + int(self._epoch)))
            view = torch.frombuffer(indexes, dtype=torch.int64)
            view.copy_(order[view])
        return self._read(indexes)


def save(obj: object, path: _file.Path, *, client: Client | None = None, **options: Any) -> None:
    """torch.save(). Readers find the old file or all of the new one, and it survives a power cut when this returns."""
    with _file.open(path, "wb", client=client, publish=True, parents=True) as file:
        torch.save(obj, file, **options)


def load(path: _file.Path, *, client: Client | None = None, **options: Any) -> Any:
    """torch.load()."""
    with _file.open(path, "rb", client=client, one_state=True) as file:
        return torch.load(file, **options)
