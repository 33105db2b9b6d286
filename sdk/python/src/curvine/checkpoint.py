# SPDX-License-Identifier: Apache-2.0
"""A storage writer and reader for torch.distributed.checkpoint. The format is PyTorch's own, so a mount can read it too.

Each save writes files of new names. Its last step replaces .metadata, which names them. So a checkpoint is the old one or all of the new one.
"""
import dataclasses
import os
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from torch.distributed.checkpoint import FileSystemReader, FileSystemWriter
from torch.distributed.checkpoint.filesystem import FileSystemBase

from . import _client, _file, _operations as operations
from ._client import Client
from ._drive import wait

__all__ = ["Reader", "Writer"]

Path = str | os.PathLike[str]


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


class Writer(FileSystemWriter):  # type: ignore[misc]
    """For save() and async_save(). options are those of FileSystemWriter. One save at a time may write to a directory."""

    def __init__(self, path: Path, *, client: Client | None = None, **options: Any) -> None:
        super().__init__("/", **options | {"sync_files": False})  # publishing syncs; PyTorch would sync all disks of the host
        self.fs = _Files(client)
        self.path = self.fs.init_path(path)
        self._earlier: list[str] = []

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
        written = super().write_data(dataclasses.replace(plan, storage_data=prefix), planner)
        if len(written.wait()) != len(plan.items):  # PyTorch only prints the errors of its other threads
            raise OSError(f"a thread failed to write its part of {self.path}; its error is on stderr")
        return written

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

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: Path) -> bool:
        return _is_ours(checkpoint_id)
