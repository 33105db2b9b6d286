"""The ways to a file. Paths begin with an attachment's name. Every call is timed, and its errors are reported."""
from __future__ import annotations

import contextlib
import dataclasses
import errno
import http.client
import itertools
import os
import time
from typing import Any, Callable, Iterator

import curvine
import curvine.fs
import gateway_client

SLOW_SECONDS = 1.0


@dataclasses.dataclass
class Event:
    """Something that the load has met. The judge knows the faults, and decides whether it is a finding."""
    kind: str  # "wrong", "old", "error" or "pause"
    way: str
    path: str
    began: float
    ended: float
    text: str


class Way:
    def __init__(self, name: str, report: Callable[[Event], None]) -> None:
        self.name, self.report = name, report
        self.running: dict[int, tuple[str, str, float]] = {}
        self.ids = itertools.count()

    @contextlib.contextmanager
    def call(self, what: str, path: str) -> Iterator[None]:
        number, began = next(self.ids), time.time()
        self.running[number] = what, path, began
        try:
            yield
        except OSError as error:
            raise OSError(error.errno, f"{what}: {error}") from error
        finally:
            del self.running[number]
            if time.time() - began > SLOW_SECONDS:
                self.report(Event("pause", self.name, path, began, time.time(), what))

    def get(self, path: str) -> bytes:
        raise NotImplementedError

    def replace(self, path: str, data: bytes) -> None:
        raise NotImplementedError


class Files(Way):
    """A way that has descriptors."""

    def open_raw(self, path: str, mode: str) -> Any:
        raise NotImplementedError

    def sync_raw(self, file: Any) -> None:
        raise NotImplementedError

    @contextlib.contextmanager
    def open(self, path: str, mode: str) -> Iterator[Any]:
        with self.call(f"open {mode}", path):
            file = self.open_raw(path, mode)
        try:
            yield file
        except BaseException:
            with contextlib.suppress(OSError):
                file.close()
            raise
        with self.call(f"close {mode}", path):
            file.close()

    def write(self, file: Any, path: str, data: bytes) -> None:
        while data:
            with self.call("write", path):
                data = data[file.write(data):]


class Mount(Files):
    def at(self, path: str) -> str:
        return f"mnt/{self.name}/{path}"

    def open_raw(self, path: str, mode: str) -> Any:
        return open(self.at(path), mode, buffering=0)

    def sync_raw(self, file: Any) -> None:
        os.fsync(file)

    def get(self, path: str) -> bytes:
        with self.open(path, "rb") as file, self.call("read", path):
            return bytes(file.readall())

    def put(self, path: str, data: bytes) -> None:
        with self.open(path, "wb") as file:
            self.write(file, path, data)

    def replace(self, path: str, data: bytes) -> None:
        self.put(path + ".tmp", data)
        with self.call("rename", path):
            os.rename(self.at(path + ".tmp"), self.at(path))


class Python(Files):
    def connect(self, config: str) -> None:
        self.client = curvine.Client(config=config, cache_names=False)
        self.fs = curvine.fs.CurvineFileSystem(config, cache_names=False, skip_instance_cache=True)

    def open_raw(self, path: str, mode: str) -> Any:
        return curvine.open("/" + path, mode, buffering=0, client=self.client)

    def sync_raw(self, file: Any) -> None:
        file.fsync()

    def get(self, path: str) -> bytes:
        with self.call("read by fsspec", path), self.fs.open("/" + path, "rb") as file:
            return b"".join(iter(lambda: file.read(700_000), b""))

    def replace(self, path: str, data: bytes) -> None:
        with self.call("publish", path), curvine.open("/" + path, "wb", client=self.client, publish=True) as file:
            file.write(data)


class S3(Way):
    """The gateway, or the store behind the cluster. This client shares no code with the product."""

    def __init__(self, name: str, report: Callable[[Event], None], url: str, key: str) -> None:
        super().__init__(name, report)
        self.url, self.key = url, key

    def ask(self, method: str, path: str, body: bytes = b"") -> bytes:
        with self.call(method, path):
            try:
                answer = gateway_client.Client(self.key, self.url)(method, "/" + path, body)
            except (http.client.IncompleteRead, ConnectionResetError) as error:
                raise OSError(errno.ESTALE, "the answer broke off") from error
            if answer.status >= 300:
                raise OSError({404: errno.ENOENT, 503: errno.EAGAIN}.get(answer.status, errno.EIO), f"{answer.status} {answer.one('Message')}")
            return answer.body

    def get(self, path: str) -> bytes:
        return self.ask("GET", path)

    def replace(self, path: str, data: bytes) -> None:
        self.ask("PUT", path, data)
