# SPDX-License-Identifier: Apache-2.0
"""Acts on CURVINE_URLS, for curvine-urls.pth.

Python reads that file before it adds later directories to its path, and fsspec may lie in one: after pip install --user,
or in a venv with the system's packages. The path is whole when Python looks for the module sitecustomize.
"""
import os
import sys
from importlib import import_module
from importlib.util import find_spec
from typing import Any


def _install() -> None:
    import_module("curvine.urls").install(*os.environ["CURVINE_URLS"].split(","))


class _WhenPathIsWhole:
    def find_spec(self, name: str, *rest: Any) -> None:
        if name == "sitecustomize":
            sys.meta_path = [finder for finder in sys.meta_path if finder is not self]  # our caller walks the old list
            _install()


if find_spec("fsspec"):
    _install()
else:
    sys.meta_path.insert(0, _WhenPathIsWhole())
