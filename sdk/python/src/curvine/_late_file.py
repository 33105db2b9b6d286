# SPDX-License-Identifier: Apache-2.0
"""A connector opens a listed file without a request, and DuckDB opens many that it never reads. Those stay free."""
from collections.abc import Callable
from typing import Any

from fsspec.spec import AbstractBufferedFile


class LateFile(AbstractBufferedFile):  # type: ignore[misc]
    """Opens the connector's file when its size, its bytes or any other of its attributes are first needed."""

    def __init__(self, fs: Any, path: str, block_size: int, open_now: Callable[[], Any]) -> None:
        self._open_now = open_now
        super().__init__(fs, path, block_size=block_size, cache_type="none", size=0)
        del self.size, self.cache

    def _opened(self) -> Any:
        """Of two threads, both get the first one's file."""
        return self.__dict__.get("_file") or self.__dict__.setdefault("_file", self._open_now())

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._opened(), name)

    @property
    def details(self) -> Any:
        return self._opened().details

    def close(self) -> None:
        """The inherited one would open the file, to close its cache."""
        self.closed = not getattr(self, "_unclosable", False)
        if self.closed and "_file" in self.__dict__:
            self._file.close()
