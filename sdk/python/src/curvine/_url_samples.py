# SPDX-License-Identifier: Apache-2.0
"""The files of a dataset that has the URL of a store. One listing says which objects they are, so a sample costs the store nothing."""
import os
from collections import deque
from collections.abc import Callable, Generator, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from fnmatch import fnmatchcase
from functools import partial
from typing import Any

from . import _objects, _operations as operations, urls
from ._client import Client
from ._drive import wait
from ._samples import NO_TICKETS, Files, Reader, Sample, Texts, Upcoming


class Objects(Files):
    def __init__(self, client: Client, source: str | Iterable[str], pattern: str, options: dict[str, Any]) -> None:
        self.options, self.identities = options, Texts()
        super().__init__(client, [], pattern)
        if not isinstance(source, str):
            client._urls().route("")  # loaders that start during an outage get the attachments from this process
            for url in source:
                self.add(url, operations.SMALL)
            return
        fs = urls.file_system(source, client, options)
        top = fs._strip_protocol(source).rstrip("/")
        fs.invalidate_cache()
        for name, info in sorted(fs.find(top, detail=True).items(), key=lambda item: item[0].split("/")):
            if info["type"] == "file" and not name.endswith("/") and fnmatchcase(os.path.basename(name), pattern):
                tags, size, mtime_ns = _objects.identity_of(info)
                self.add(source.rstrip("/") + name.removeprefix(top), size)
                self.identities.append(f"{mtime_ns} {tags}")
        fs.invalidate_cache()
        if not self.sizes:
            raise FileNotFoundError(f"no file below {source} matches {pattern}")

    def _connector(self, client: Client, index: int) -> Any:
        return urls.file_system(self.path(index), client, self.options)

    def open(self, client: Client, index: int) -> Any:
        return self._connector(client, index).open(self.path(index), "rb")

    def _identity(self, fs: Any, index: int) -> _objects.Identity:
        if not self.identities:
            return _objects.identity_of(fs._look(self.path(index)))
        mtime_ns, _, tags = self.identities[index].partition(" ")
        return _objects.Identity(tags, self.sizes[index], int(mtime_ns))

    def _fetch(self, fs: Any, reader: Reader, place: int, cached_path_of: Callable[[int], str]) -> Sample:
        index = reader.indexes[place]
        url, ticket, data = self.path(index), self.ticket(reader.tickets, index), None
        route, path = fs._route(url)
        if route == _objects.PATH:
            data = wait(reader.read(fs._curvine._handle(), place, ":" + path)).data
        elif route == _objects.CACHE:
            identity = self._identity(fs, index)
            if identity.tags:
                reader.prepare_object(fs._curvine._urls(), place, cached_path_of)
            data = fs._curvine._urls().open(path, *identity, ticket.file if ticket else NO_TICKETS).read(0, identity.size)
        return Sample(url, fs.cat_file(url) if data is None else data)

    def read(self, client: Client, indexes: Sequence[int], ahead: int, tickets: memoryview = NO_TICKETS,
             upcoming: Upcoming | None = None) -> Generator[Sample, None, None]:
        def connector(index: int) -> Any:
            bucket = tuple(self.path(index).split("/", 3)[:3])
            if bucket not in connectors:  # fsspec would make one for each thread
                connectors[bucket] = self._connector(client, index)
            return connectors[bucket]

        def path_of(wanted: int, index: int) -> str:
            route, path = connector(index)._route(self.path(index))
            return ":" * (wanted == _objects.PATH) + str(path) if route == wanted else ""

        width = self.width(ahead)
        running: deque[Future[Sample]] = deque()
        connectors: dict[tuple[str, ...], Any] = {}
        reader = Reader(self, indexes, ahead, tickets, upcoming, partial(path_of, _objects.PATH))
        with ThreadPoolExecutor(width, "curvine-samples") as pool:
            for place, index in enumerate(indexes):
                running.append(pool.submit(self._fetch, connector(index), reader, place, partial(path_of, _objects.CACHE)))
                if len(running) == width:
                    yield running.popleft().result()
            while running:
                yield running.popleft().result()
