# SPDX-License-Identifier: Apache-2.0
"""Loads safetensors files into memory or onto a GPU, on several threads. It needs PyTorch, but no mount."""
import json
import math
import os
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import ExitStack, closing
from typing import Any, NamedTuple, TypeAlias

import torch

from . import _client, _operations as operations, _tensors
from ._client import Client
from ._drive import wait
from ._file import RawFile

__all__ = ["load", "load_into", "tensors"]

Path = str | os.PathLike[str]
Device: TypeAlias = torch.device | str | int
Place: TypeAlias = Device | Mapping[str, torch.Tensor]
Select = Callable[[str, torch.Size], Any]
HEADER_MAX = 100_000_000  # the format's limit
BATCH = 1 << 30
INDEX = "model.safetensors.index.json"
DTYPES = {"BOOL": "bool", "U8": "uint8", "I8": "int8", "U16": "uint16", "I16": "int16", "U32": "uint32", "I32": "int32", "U64": "uint64",
          "I64": "int64", "F16": "float16", "BF16": "bfloat16", "F32": "float32", "F64": "float64", "C64": "complex64",
          "F8_E4M3": "float8_e4m3fn", "F8_E5M2": "float8_e5m2", "F8_E4M3FNUZ": "float8_e4m3fnuz", "F8_E5M2FNUZ": "float8_e5m2fnuz",
          "F8_E8M0": "float8_e8m0fnu", "F4": "float4_e2m1fn_x2"}


class _Stored(NamedTuple):
    name: str
    file: RawFile
    offset: int
    layout: torch.Tensor  # on the device "meta"


def _files(path: Path, client: Client) -> list[str]:
    """Of a directory, the files that its index names, or else all that end in .safetensors."""
    path = client._absolute(path)
    if wait(operations.kind(client._handle(), path)) != "directory":
        return [path]
    names = [os.path.basename(name) for name in wait(operations.ls(client._handle(), path, detail=False))]
    if INDEX in names:
        with RawFile(f"{path}/{INDEX}", client=client) as index:
            names = list(set(json.loads(index.readall())["weight_map"].values()))
    if not (names := sorted(name for name in names if name.endswith(".safetensors"))):
        raise FileNotFoundError(f"{path} has no file that ends in .safetensors")
    return [f"{path}/{name}" for name in names]


def _layout(entry: dict[str, Any], space: int) -> torch.Tensor:
    dtype, shape, (begin, end) = getattr(torch, DTYPES[entry["dtype"]]), list(entry["shape"]), entry["data_offsets"]
    if entry["dtype"] == "F4":  # PyTorch counts pairs
        shape[-1] //= 2
    if not 0 <= begin <= end <= space or math.prod(shape) * dtype.itemsize != end - begin:
        raise ValueError(f"the bytes {begin} to {end} of {space} do not fit the shape {shape}")
    return torch.empty(shape, dtype=dtype, device="meta")


def _contents(file: RawFile) -> list[_Stored]:
    size, length = file.seek(0, os.SEEK_END), int.from_bytes(file._read_at(0, 8), "little")
    try:
        if length > min(HEADER_MAX, size - 8):
            raise ValueError("its header is longer than the file")
        header = json.loads(file._read_at(8, length))
        header.pop("__metadata__", None)
        stored = [_Stored(name, file, 8 + length + entry["data_offsets"][0], _layout(entry, size - 8 - length)) for name, entry in header.items()]
    except (ValueError, LookupError, TypeError, AttributeError, RuntimeError) as error:
        raise ValueError(f"{file.name} is no complete safetensors file that this PyTorch can load: {error!r}") from error
    return sorted(stored, key=lambda tensor: tensor.offset)


def _part(stored: _Stored, index: Any, place: Place) -> _tensors.Part:
    if not all(isinstance(one, int | slice | type(...)) and not isinstance(one, bool) for one in (index if isinstance(index, tuple) else [index])):
        raise TypeError(f"select() may return None, or numbers, slices and ..., but gave {index!r} for {stored.name}")
    view = stored.layout if index is ... else stored.layout[index]
    target = place[stored.name].detach() if isinstance(place, Mapping) else torch.empty(view.shape, dtype=view.dtype, device=place)
    if target.shape != view.shape:
        raise ValueError(f"{stored.name} has the shape {list(target.shape)}, but {stored.file.name} gives {list(view.shape)}")
    return _tensors.Part(stored.file, stored.offset + view.storage_offset() * view.itemsize, view.dtype, view.stride(), target)


def _batches(path: Path, place: Place, select: Select | None, client: Client | None, limit: float) -> Generator[dict[str, _tensors.Part], None, None]:
    """The files stay open until the last batch has been used."""
    client = client or _client.default
    with ExitStack() as stack:
        files = [stack.enter_context(RawFile(name, client=client, one_state=True)) for name in _files(path, client)]
        contents: dict[RawFile, list[_Stored]] = {}
        _tensors.in_threads(lambda _, file: contents.update({file: _contents(file)}), files, min(len(files), _tensors.THREADS_MAX), [])
        parts: dict[str, _tensors.Part] = {}
        size, homes = 0, dict[str, RawFile]()
        for stored in (stored for file in files for stored in contents[file]):
            if homes.setdefault(stored.name, stored.file) is not stored.file:
                raise ValueError(f"{homes[stored.name].name} and {stored.file.name} both have {stored.name}: name one of the files")
            index = None if isinstance(place, Mapping) and stored.name not in place else select(stored.name, stored.layout.shape) if select else ...
            if index is not None:
                parts[stored.name] = _part(stored, index, place)
                size += parts[stored.name].target.nbytes
            if size >= limit:
                yield parts
                parts, size = {}, 0
        yield parts


def load(path: Path, device: Device = "cpu", *, select: Select | None = None, client: Client | None = None) -> dict[str, torch.Tensor]:
    """Load a file, or a model's directory.

    select(name, shape) returns what to load of a tensor: None for nothing, ... for all, or an index of numbers and slices.
    """
    with closing(_batches(path, device, select, client, math.inf)) as batches:
        parts = next(batches)
        _tensors.fill(list(parts.values()))
    return {name: part.target for name, part in parts.items()}


def load_into(state: Mapping[str, torch.Tensor], path: Path, *, select: Select | None = None, client: Client | None = None) -> None:
    """As load(), but fill the tensors of a state_dict. If the files lack one, or give it another shape, none is changed."""
    def address(tensor: torch.Tensor) -> object:
        return tensor.device, tensor.data_ptr(), tensor.shape, tensor.stride()

    if odd := [name for name, tensor in state.items() if not _tensors.is_plain(tensor.detach())]:
        raise TypeError(f"{odd[0]} is no plain tensor on a CPU or a CUDA device: use tensors()")
    with closing(_batches(path, state, select, client, math.inf)) as batches:
        parts = {address(part.target): part for part in next(batches).values()}  # tied weights are stored once
        if missing := [name for name, tensor in state.items() if address(tensor) not in parts]:
            raise KeyError(f"{os.fspath(path)} lacks {len(missing)} tensors, such as {missing[0]}")
        _tensors.fill(list(parts.values()))


def tensors(path: Path, device: Device = "cpu", *, select: Select | None = None, client: Client | None = None) -> Iterator[tuple[str, torch.Tensor]]:
    """As load(), but it yields the names and tensors, and holds only about 1 GiB of them at a time."""
    with closing(_batches(path, device, select, client, BATCH)) as batches:
        for parts in batches:
            _tensors.fill(list(parts.values()))
            for name in list(parts):
                yield name, parts.pop(name).target
