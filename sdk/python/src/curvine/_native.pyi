# SPDX-License-Identifier: Apache-2.0
from _typeshed import ReadableBuffer, WriteableBuffer
from typing_extensions import Self

_Attr = tuple[int, int, int, int, int, int, int, int]

VERSION: str
GETATTR: int
SETATTR: int
MKDIR: int
UNLINK: int
RMDIR: int
RENAME: int
READDIR: int
CREATE: int
OPEN: int
RELEASE: int
READ: int
WRITE: int
FSYNC: int
GET: int
PUBLISH: int
REMOVE_BELOW: int
REMOVE_CHECK: int
FOLLOW: int
PARENTS: int
UNNAMED: int
KEEP_RIGHTS: int
PREFIXES: int
NO_TRASH: int
ONE_STATE: int
ALWAYS: int
IF_ABSENT: int
SET_SIZE: int
CACHE_NAMES: int
GATHER_WRITES: int
KEEP_SMALL: int
WITH_TICKET: int
TICKET_ONLY: int
FILL_TICKETS: int

class Handle:
    def __new__(cls, masters: str | None, config: str | None, timeout_ms: int, memory_bytes: int, features: int, key: str | None,
                key_file: str | None, /) -> Self: ...
    def counters(self) -> tuple[int, int, int, int, int, int, int, int]: ...

class File:
    def extents(self) -> list[tuple[int, int, int, int]]: ...
    def size(self) -> int: ...
    def readinto_at_hand(self, buffer: WriteableBuffer, offset: int, /) -> int | None: ...
    def read_at_hand(self, length: int, offset: int, /) -> bytes | None: ...

class Request:
    def __new__(cls, handle: Handle, op: int, path: str = ..., *, path2: str = ..., name: str = ..., file: File = ...,
                buffer: ReadableBuffer = ..., flags: int = ..., mode: int = ..., umask: int = ..., max: int = ..., valid: int = ...,
                length: int = ..., size: int = ..., path_flags: int = ..., offset: int = ..., inode: int = ...,
                shared_name: WriteableBuffer = ..., paths: ReadableBuffer = ...) -> Self: ...
    @property
    def file(self) -> File: ...
    @property
    def path(self) -> str | None: ...
    def run(self) -> None: ...
    def cancel(self) -> None: ...
    def result(self) -> int: ...
    def data(self) -> bytes: ...
    def attr(self) -> _Attr: ...
    def page(self) -> tuple[list[tuple[str, _Attr]], bool]: ...

class Queue:
    def fileno(self) -> int: ...
    def submit(self, request: Request, /) -> None: ...
    def take(self, wait: bool, /) -> list[Request]: ...

class Object:
    def read(self, offset: int, length: int, /) -> bytes | None: ...

class Urls:
    def __new__(cls, masters: str | None, config: str | None, timeout_ms: int, memory_bytes: int, features: int, key: str | None,
                key_file: str | None, /) -> Self: ...
    def below(self, url: str, endpoint: str = "", /) -> str: ...
    def route(self, url: str, endpoint: str = "", /) -> tuple[int, str]: ...
    def open(self, path: str, tags: str, size: int, mtime_ns: int, ticket: WriteableBuffer = ..., /) -> Object: ...
    def fill_tickets(self, paths: bytes, samples: WriteableBuffer, tickets: WriteableBuffer, /) -> None: ...
    def counters(self) -> tuple[int, int, int, int, int]: ...
