# SPDX-License-Identifier: Apache-2.0
"""Attach and load. libcurvine has no calls for them, so these run cv, which must be in PATH."""
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from typing import NamedTuple

from . import _client
from ._client import Client
from ._operations import is_url_of_store

ERRORS: dict[int, type[Exception]] = {2: ValueError, 4: ConnectionError}  # by the exit status of cv


class CacheShare(NamedTuple):
    files: int
    bytes: int
    cached_bytes: int


def _cv(client: Client | None, *words: str) -> subprocess.CompletedProcess[str]:
    settings = (client or _client.default)._settings
    masters, config, environment = settings.masters, settings.config, dict(os.environ)
    if settings.key or settings.key_file:
        environment = {name: value for name, value in environment.items() if name not in ("CURVINE_KEY", "CURVINE_KEY_FILE")}
        environment |= {"CURVINE_KEY": settings.key} if settings.key else {"CURVINE_KEY_FILE": str(settings.key_file)}
    if not masters and not config:
        masters = os.environ.get("CURVINE_MASTERS")
    cluster = ["--cluster", masters] if masters else ["--config", config] if config else []
    if not shutil.which("cv"):
        raise FileNotFoundError("this call needs the program cv: install curvine-client, or add build/bin to PATH (an alias is not enough)")
    return subprocess.run(["cv", "--json", *cluster, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace",
                          env=environment)


def _place(client: Client | None, path: str) -> str:
    return path if is_url_of_store(path) else ":" + (client or _client.default)._absolute(path)


def _check(done: subprocess.CompletedProcess[str]) -> None:
    if done.returncode:
        raise ERRORS.get(done.returncode, OSError)(done.stderr.strip() or done.stdout.strip() or f"cv ended with {done.returncode}")


def attach(url: str, path: str, *, mode: str = "cache", rw: bool = False, params: Mapping[str, str] | None = None,
           client: Client | None = None) -> None:
    """Make a bucket or directory appear at path, for all hosts. mode, rw and params are as in cv help mount."""
    if "://" not in url or url.startswith(("-", ":")):
        raise ValueError(f"not the URL of a bucket or directory: {url}")
    lines = [f"{name}={value}" for name, value in (params or {}).items()]
    if any("\n" in line for line in lines):
        raise ValueError("a parameter contains a line break")
    with tempfile.NamedTemporaryFile("w") as file:  # keeps secrets out of the list of processes
        file.writelines(line + "\n" for line in lines)
        file.flush()
        options = ["--mode", mode] + ["--rw"] * rw + ["--param-file", file.name] * bool(lines)
        _check(_cv(client, "mount", *options, url, ":" + (client or _client.default)._absolute(path)))


def load(path: str, *, client: Client | None = None) -> None:
    """Fetch a file, or all below a directory, into the cache, and wait for it."""
    _check(_cv(client, "load", "-r", _place(client, path)))


def cache_share(path: str, *, client: Client | None = None) -> CacheShare:
    """How much of a file, or of all below a directory, is in the cache."""
    done = _cv(client, "load", "-r", "--check", _place(client, path))
    _check(done)
    row = json.loads(done.stdout)[0]
    return CacheShare(row["files"], row["bytes"], row["cached"])
