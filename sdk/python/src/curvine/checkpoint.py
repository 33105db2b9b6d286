# SPDX-License-Identifier: Apache-2.0
"""A storage writer and reader for torch.distributed.checkpoint. The format is PyTorch's own, so a mount can read it too.

Each save writes files of new names. Its last step replaces .metadata, which names them. So a checkpoint is the old one or all of the new one.
"""
import dataclasses
import io
import os
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

import torch
from torch.distributed.checkpoint import DefaultLoadPlanner, FileSystemReader, FileSystemWriter
from torch.distributed.checkpoint.filesystem import FileSystemBase, _item_size, _split_by_size_and_type, _StorageInfo
from torch.distributed.checkpoint.planner import LoadItemType
from torch.distributed.checkpoint.storage import WriteResult

from . import _archives, _client, _file, _operations as operations, _tensors
from ._client import Client
from ._drive import wait

__all__ = ["Reader", "Writer"]

Path = str | os.PathLike[str]
FILE_BYTES = 64 << 20  # a rank writes one more file, on one more thread, for each so many bytes


def _is_ours(path: Path) -> bool:
    return os.fspath(path).partition("://")[0] in operations.PROTOCOLS or os.fspath(path).startswith(("/", ":/"))


class _Files(FileSystemBase):  # type: ignore[misc]
    def __init__(self, client: Client | None) -> None:
        self.client = client or _client.default

    @contextmanager
    def create_stream(self, path: Path, mode: str) -> Iterator[Any]:
        with _file.open(path, mode, client=self.client, publish="w" in mode, one_state=True) as file:
            yield file

    def concat_path(self, path: Path, suffix: str) -> str:
        return f"{path}/{suffix}"

    def init_path(self, path: Path) -> str:
        return self.client._absolute(path).rstrip("/") or "/"

    def mkdir(self, path: str) -> None:
        wait(operations.mkdir(self.client._handle(), path, parents=True, exist_ok=True))

    def exists(self, path: str) -> bool:
        return wait(operations.kind(self.client._handle(), path)) is not None

    def rm_file(self, path: str) -> None:
        """PyTorch removes the old metadata before it renames the new. The rename does both in one step."""

    def rename(self, path: str, new_path: str) -> None:
        wait(operations.rename(self.client._handle(), path, new_path))
        wait(operations.sync(self.client._handle(), os.path.dirname(new_path)))

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: Path) -> bool:
        return _is_ours(checkpoint_id)


def _done(result: object) -> Any:
    future = torch.futures.Future()
    future.set_result(result)
    return future


def _write_item(file: _file.RawFile, data: Any, ring: _tensors.Ring) -> None:
    if isinstance(data, io.BytesIO):
        file.write(data.getbuffer())
    elif _tensors.is_plain(data := data.detach()) and data.numel():
        _archives.write(file, data, ring)
    else:
        torch.save(data.cpu(), whole := io.BytesIO())
        file.write(whole.getbuffer())


class Writer(FileSystemWriter):  # type: ignore[misc]
    """For save() and async_save(). options are those of FileSystemWriter. One save at a time may write to a directory."""

    def __init__(self, path: Path, *, client: Client | None = None, **options: Any) -> None:
        super().__init__("/", **options | {"sync_files": False})  # publishing syncs; PyTorch would sync all disks of the host
        self.fs = _Files(client)
        self.path = self.fs.init_path(path)
        self._earlier: list[str] = []
        self._has_threads = "thread_count" in options
        self._has_other_format = bool(options.get("_extensions")) or "SAFETENSORS" in str(options.get("serialization_format"))

    def prepare_global_plan(self, plans: list[Any]) -> Any:
        collective = getattr(self, "use_collectives", True)  # older versions of PyTorch know no other way
        mine = "__" if collective else f"__{self.rank}_"
        names = wait(operations.ls(self.fs.client._handle(), self.path, detail=False))
        self._earlier = [name for name in names if os.path.basename(name).startswith(mine) and name.endswith(".distcp")]
        if not collective:  # load() would prefer the metadata of a collective save, whose files go
            self._earlier.insert(0, f"{self.path}/.metadata")
        return super().prepare_global_plan(plans)

    def write_data(self, plan: Any, planner: Any) -> Any:
        prefix = dataclasses.replace(plan.storage_data, prefix=f"{plan.storage_data.prefix}{uuid.uuid4().hex[:12]}_")
        if not self._has_other_format:
            return _done(self._write_files(prefix.prefix, plan.items, planner))
        written = super().write_data(dataclasses.replace(plan, storage_data=prefix), planner)
        if len(written.wait()) != len(plan.items):  # PyTorch only prints the errors of its other threads
            raise OSError(f"a thread failed to write its part of {self.path}; its error is on stderr")
        return written

    def _write_files(self, prefix: str, items: list[Any], planner: Any) -> list[Any]:
        size = sum(_item_size(item) for item in items if item.tensor_data)
        threads = self.thread_count if self._has_threads else _tensors.thread_count(size, FILE_BYTES)
        groups = _split_by_size_and_type(threads, items) if self.single_file_per_rank else [[item] for item in items]
        results = []

        def write_file(ring: _tensors.Ring, number: int) -> None:
            name = f"{prefix}{number}.distcp"
            with _file.RawFile(f"{self.path}/{name}", "wb", client=self.fs.client, publish=True) as file:
                for item in groups[number]:
                    offset = file.tell()
                    _write_item(file, planner.resolve_data(item), ring)
                    length = file.tell() - offset
                    results.append(WriteResult(item.index, length, _StorageInfo(name, offset, length)))

        gpus = [torch.device("cuda", torch.cuda.current_device())] if torch.cuda.is_initialized() else []
        _tensors.in_threads(write_file, (number for number, group in enumerate(groups) if group), threads, gpus)
        return results

    def finish(self, metadata: Any, results: list[Any]) -> None:
        super().finish(metadata, results)
        for name in self._earlier:
            with suppress(FileNotFoundError):
                wait(operations.remove(self.fs.client._handle(), name, recursive=False))

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: Path) -> bool:
        return _is_ours(checkpoint_id)


class Reader(FileSystemReader):  # type: ignore[misc]
    """For load()."""

    def __init__(self, path: Path, *, client: Client | None = None) -> None:
        super().__init__("/")
        self.fs = _Files(client)
        self.path = self.fs.init_path(path)

    def read_data(self, plan: Any, planner: Any) -> Any:
        """Reads tensors straight into their places. PyTorch loads the rest, and all for a planner that may reuse one buffer."""
        by_file: dict[str, list[Any]] = {}
        others: list[Any] = []
        parts, filled = [], []
        for item in plan.items:
            stored = self.storage_data[item.storage_index]
            is_ours = (item.type == LoadItemType.TENSOR and not getattr(stored, "transform_descriptors", None)
                       and type(planner).resolve_tensor is DefaultLoadPlanner.resolve_tensor
                       and type(planner).transform_tensor is DefaultLoadPlanner.transform_tensor)
            (by_file.setdefault(stored.relative_path, []) if is_ours else others).append(item)
        with ExitStack() as stack:
            for name, items in by_file.items():
                file = stack.enter_context(_file.RawFile(f"{self.path}/{name}", client=self.fs.client, one_state=True))
                places = [self.storage_data[item.storage_index] for item in items]
                archives = [_archives.Archive(file, place.offset, place.length) for place in places]
                _archives.read_ends(file, archives)
                for item, archive in zip(items, archives):
                    target = planner.resolve_tensor(item).detach()
                    if part := _tensors.is_plain(target) and archive.part(item.storage_offsets, item.lengths, target):
                        parts.append(part)
                        filled.append((item, target))
                    else:
                        others.append(item)
            _tensors.fill(parts)
        for item, target in filled:
            planner.commit_tensor(item, target)
        return super().read_data(dataclasses.replace(plan, items=others), planner)

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: Path) -> bool:
        return _is_ours(checkpoint_id)
