# SPDX-License-Identifier: Apache-2.0
"""The archives of torch.save() that hold one tensor each, as a distributed checkpoint has them. PyTorch writes and parses all but the data."""
import io
import struct
import zipfile
from collections.abc import Sequence
from typing import Any

import torch

from ._file import RawFile
from ._tensors import Part, Ring

END = 4096  # the bytes at each end of an archive that usually have all but its data
LOCAL_HEADER = struct.Struct("<26xHH")  # a record's header in a ZIP file; it ends with the lengths of two fields that follow


class _Frame:
    """Takes what torch.save() writes under skip_data(), which seeks past the data."""

    def __init__(self) -> None:
        self.parts = [bytearray()]
        self.skipped: list[int] = []

    def write(self, data: bytes) -> None:
        self.parts[-1] += data

    def seek(self, size: int, whence: int) -> None:
        assert whence == io.SEEK_CUR
        self.skipped.append(size)
        self.parts.append(bytearray())

    def flush(self) -> None:
        """torch.save() requires this method."""


def write(file: RawFile, tensor: torch.Tensor, ring: Ring) -> None:
    """Appends the archive of a plain tensor that is not empty. Its data has no CRC, which PyTorch does not check."""
    frame = _Frame()
    with torch.serialization.skip_data():
        torch.save(torch.empty(tensor.shape, dtype=tensor.dtype, device="cpu"), frame)
    assert frame.skipped == [tensor.nbytes], f"this PyTorch skips {frame.skipped} for {tensor.nbytes} bytes"
    file.write(frame.parts[0])
    ring.write(file, tensor)
    file.write(frame.parts[1])


class Archive(io.RawIOBase):
    """A part of a file, whose ends are read beforehand (read_ends())."""

    def __init__(self, file: RawFile, offset: int, length: int) -> None:
        self.file, self.offset, self.length, self.position = file, offset, length, 0
        self.ends = {0: bytearray(min(END, length)), max(length - END, 0): bytearray(min(END, length))}

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET, /) -> int:
        self.position = max(offset + (0, self.position, self.length)[whence], 0)
        return self.position

    def readinto(self, buffer: Any, /) -> int:
        view = memoryview(buffer).cast("B")[:max(self.length - self.position, 0)]
        for start, known in self.ends.items():
            if start <= self.position and self.position + len(view) <= start + len(known):
                view[:] = known[self.position - start:self.position - start + len(view)]
                count = len(view)
                break
        else:
            [count] = self.file.read_ranges([(self.offset + self.position, view)])
        self.position += count
        return count

    def part(self, starts: Sequence[int], lengths: Sequence[int], target: torch.Tensor) -> Part | None:
        """Finds a box of the tensor in the file. None: the archive has another form, or the box does not fit the target."""
        with zipfile.ZipFile(self) as records:
            data = [record for record in records.infolist() if record.filename.split("/")[1:2] == ["data"]]
            orders = [records.read(record) for record in records.infolist() if record.filename.endswith("/byteorder")]
        self.seek(0)
        layout = torch.load(self, map_location="meta", weights_only=True)
        if (len(data) != 1 or data[0].compress_type != zipfile.ZIP_STORED or orders != [b"little"] or type(layout) is not torch.Tensor
                or layout.layout != torch.strided or layout.is_quantized or layout.is_conj() or layout.is_neg()
                or layout.untyped_storage().nbytes() != data[0].file_size):
            return None
        for dim, (start, length) in enumerate(zip(starts, lengths)):
            layout = layout.narrow(dim, start, length)
        self.seek(data[0].header_offset)
        fields = sum(LOCAL_HEADER.unpack(self.read(LOCAL_HEADER.size)))
        offset = self.offset + data[0].header_offset + LOCAL_HEADER.size + fields + layout.storage_offset() * layout.itemsize
        return Part(self.file, offset, layout.dtype, layout.stride(), target) if layout.shape == target.shape else None


def read_ends(file: RawFile, archives: Sequence[Archive]) -> None:
    ranges = [(archive.offset + start, known) for archive in archives for start, known in archive.ends.items()]
    if file.read_ranges(ranges) != [len(known) for _, known in ranges]:
        raise EOFError(f"{file.name} is shorter than the checkpoint's metadata says")
