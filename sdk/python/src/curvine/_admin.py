# SPDX-License-Identifier: Apache-2.0
"""Managing data: each call runs cv, and follows its progress."""
import errno
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import CancelledError
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, NamedTuple

from . import _client, _operations as operations
from ._client import Client
from ._drive import wait
from ._file import log

ERRORS: dict[int, type[Exception]] = {2: ValueError, 4: ConnectionError}  # by the exit status of cv
POLL_SECONDS = 0.1
TICK_SECONDS = 1
LOG_SECONDS = 10  # between two lines of progress that go to no terminal
CANCEL_SECONDS = 10  # cv has so long to cancel its work in the cluster
FAILURES_SHOWN = 10

Place = str | os.PathLike[str]


class CacheShare(NamedTuple):
    files: int
    bytes: int
    cached_bytes: int


class Progress(NamedTuple):
    """How far a call has come. What is not known yet is None."""

    seconds: float
    files: int | None = None
    bytes: int | None = None
    total_files: int | None = None
    total_bytes: int | None = None

    def __str__(self) -> str:
        if self.bytes is None:
            return f"{self.seconds:.0f} s"
        files, size = (f" of {self.total_files:,}", f" of {self.total_bytes / 2**20:,.0f}") if self.total_bytes is not None else ("", "")
        return f"{self.files:,}{files} files, {self.bytes / 2**20:,.0f}{size} MiB, {self.seconds:.0f} s"


Watcher = Callable[[Progress], object] | bool


class _Display:
    """Shows progress on stderr. A quick call shows nothing."""

    def __init__(self, title: str) -> None:
        self._title, self._shown = title, 0.0
        self._is_live = bool(sys.stderr and sys.stderr.isatty())

    def __call__(self, progress: Progress) -> None:
        if progress.seconds >= self._shown + (TICK_SECONDS / 2 if self._is_live else LOG_SECONDS):
            self._shown = progress.seconds
            line = f"{self._title}: {progress}"
            print(f"\r{line}\x1b[K" if self._is_live else line + "\n", end="", file=sys.stderr, flush=True)

    def end(self) -> None:
        if self._is_live and self._shown:
            print(file=sys.stderr)


def find_cv() -> str:
    """That of the wheel comes first, since it has the package's version."""
    own = Path(__file__).with_name("bin") / "cv"
    if found := str(own) if os.access(own, os.X_OK) else shutil.which("cv"):
        return found
    raise FileNotFoundError("this call needs the program cv: install curvine-client, or add build/bin to PATH (an alias is not enough)")


def _start(client: Client, words: list[str], errors: IO[bytes]) -> "subprocess.Popen[bytes]":
    """In its own session, so that only we tell it of a Ctrl-C. A second signal would end it before it has cancelled its job."""
    settings = client._settings
    masters, config, environment = settings.masters, settings.config, dict(os.environ)
    if settings.key or settings.key_file:
        environment = {name: value for name, value in environment.items() if name not in ("CURVINE_KEY", "CURVINE_KEY_FILE")}
        environment |= {"CURVINE_KEY": settings.key} if settings.key else {"CURVINE_KEY_FILE": str(settings.key_file)}
    if not masters and not config:
        masters = os.environ.get("CURVINE_MASTERS")
    cluster = ["--cluster", masters] if masters else ["--config", config] if config else []
    return subprocess.Popen([find_cv(), "--json", *cluster, *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors,
                            env=environment, start_new_session=True)


def _lines(process: "subprocess.Popen[bytes]") -> Iterator[list[bytes]]:
    """Yields the new lines, or none after a moment of silence."""
    assert process.stdout
    poll, rest = select.poll(), b""
    poll.register(process.stdout, select.POLLIN)
    while True:
        if not poll.poll(POLL_SECONDS * 1000):
            yield []
        elif data := os.read(process.stdout.fileno(), 1 << 16):
            *lines, rest = (rest + data).split(b"\n")
            yield lines
        else:
            yield [rest]
            return


def _cancel(process: "subprocess.Popen[bytes]") -> None:
    process.send_signal(signal.SIGINT)
    try:
        with suppress(subprocess.TimeoutExpired):
            process.communicate(timeout=CANCEL_SECONDS)
    finally:
        process.kill()


def _progress_of(event: dict[str, Any]) -> Progress:
    if event["event"] == "done":
        return Progress(0, event["files"], event["bytes"], event["files"], event["bytes"])
    return Progress(0, event["files"], event["bytes"], *((event["files_total"], event["bytes_total"]) if event["counted"] else ()))


def _run(client: Client | None, words: list[str], path: Place, progress: Watcher, cancel: threading.Event | None) -> str:
    """Runs a command whose last argument is the path. Returns what it has printed besides its events."""
    client = client or _client.default
    display = _Display(f"{words[0]} {os.fspath(path)}")
    watcher = progress if callable(progress) else display if progress else None
    began, told, latest = time.monotonic(), 0.0, Progress(0)
    printed: list[bytes] = []
    failures: list[str] = []
    with tempfile.TemporaryFile() as errors, _start(client, [*words, _place(client, path)], errors) as process:
        try:
            for lines in _lines(process):
                before, seconds = latest, time.monotonic() - began
                for line in lines:
                    event = json.loads(line.decode(errors="replace")) if line.startswith(b'{"event"') else None
                    if not event:
                        printed.append(line)
                    elif event["event"] in ("progress", "done"):
                        latest = _progress_of(event)
                    elif event["event"] == "failed" and len(failures) < FAILURES_SHOWN:
                        failures.append(f"{event['path']}: {event['reason']}")
                if watcher and (latest is not before or seconds >= told + TICK_SECONDS):
                    watcher(latest._replace(seconds=(told := seconds)))
                if cancel and cancel.is_set():
                    raise CancelledError(f"{words[0]} {os.fspath(path)} was cancelled")
            process.wait()
        except BaseException:
            _cancel(process)
            raise
        finally:
            display.end()
        errors.seek(0)
        said = errors.read().decode(errors="replace").strip()
    output = b"\n".join(printed).decode(errors="replace").strip()
    if process.returncode:
        message = "\n".join(filter(None, [*failures, said])) or output or f"cv ended with {process.returncode}"
        if process.returncode == 1 and words[0] != "mount" and _is_missing(client, path):
            raise operations.error(errno.ENOENT, os.fspath(path))
        raise ERRORS.get(process.returncode, OSError)(message)
    if said and words[0] == "sync":  # such as files that were left out
        log.warning("%s", said)
    return output


def _is_missing(client: Client, path: Place) -> bool:
    with suppress(OSError):
        return not operations.is_url_of_store(path) and not wait(operations.kind(client._handle(), client._absolute(path)))
    return False


def _place(client: Client, path: Place) -> str:
    if operations.is_url_of_store(path):
        return os.fspath(path)
    ours = client._absolute(path)
    if operations.is_below_mount(ours):
        wait(operations.kind(client._handle(), ours))  # raises if the path is ambiguous
    return ":" + operations.in_namespace(ours)


def attach(url: str, path: Place, *, mode: str = "cache", rw: bool = False, params: Mapping[str, str] | None = None,
           client: Client | None = None, progress: Watcher = True, cancel: threading.Event | None = None) -> None:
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
        _run(client, ["mount", *options, url], (client or _client.default)._absolute(path), progress, cancel)


def load(path: Place, *, client: Client | None = None, progress: Watcher = True, cancel: threading.Event | None = None) -> None:
    """Fetch a file, or all below a directory, into the cache, and wait for it.

    progress: True shows it on stderr, and a function gets a Progress about each second.
    Ctrl-C, or an exception of that function, cancels the work. So does setting the event cancel, which raises CancelledError.
    """
    _run(client, ["load", "-r"], path, progress, cancel)


def pin(path: Place, *, client: Client | None = None, progress: Watcher = True, cancel: threading.Event | None = None) -> None:
    """Like load(), and the files are not evicted until unpin()."""
    _run(client, ["pin", "-r"], path, progress, cancel)


def unpin(path: Place, *, client: Client | None = None, progress: Watcher = True, cancel: threading.Event | None = None) -> None:
    """Let pinned files be evicted again."""
    _run(client, ["unpin", "-r"], path, progress, cancel)


def free(path: Place, *, client: Client | None = None, progress: Watcher = True, cancel: threading.Event | None = None) -> None:
    """Drop the cached data that the bucket has too."""
    _run(client, ["free", "-r"], path, progress, cancel)


def flush(path: Place, *, client: Client | None = None, progress: Watcher = True, cancel: threading.Event | None = None) -> None:
    """Wait until the bucket has all changes at and below the path, except those of files that are open for writing."""
    _run(client, ["sync", "flush"], path, progress, cancel)


def cache_share(path: Place, *, client: Client | None = None, progress: Watcher = True, cancel: threading.Event | None = None) -> CacheShare:
    """How much of a file, or of all below a directory, is in the cache."""
    row = json.loads(_run(client, ["load", "-r", "--check"], path, progress, cancel))[0]
    return CacheShare(row["files"], row["bytes"], row["cached"])
