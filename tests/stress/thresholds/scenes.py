"""Troubles and rare orders of events. Each leads a planner into branches that the writers seldom reach, and leaves exact bytes to compare."""
from __future__ import annotations

import contextlib
import errno
import json
import os
import pathlib
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator

from .tables import MIB
from .twin import Site, until
from .writers import ANEW, Writer

RULES = pathlib.Path("rules")  # of the proxy before a bucket


@contextlib.contextmanager
def bucket_fault(words: str) -> Iterator[None]:
    def replace_rules(text: str) -> None:
        pathlib.Path("rules.new").write_text(text)
        os.rename("rules.new", RULES)

    usual = RULES.read_text()
    replace_rules(words)
    yield
    replace_rules(usual)


def reach(site: Site, branch: str) -> Callable[[], None]:
    """Returns a function that waits until the planner has taken the branch once more."""
    before = site.branch_count(branch)
    return lambda: until(f"the branch {branch}", lambda: site.branch_count(branch) > before)


def put(w: Writer, name: str, size: int) -> None:
    with w.open(name, ANEW) as file:
        file.write(0, size)


def flush(w: Writer) -> None:
    w.site.cv("sync", "flush")


def await_entry(w: Writer, name: str, condition: Callable[[dict[str, object]], object]) -> None:
    """Waits until cv sync status shows the file like this. If it does not list the file, the condition gets an empty entry."""
    def entry() -> dict[str, object]:
        entries = json.loads(w.site.cv("sync", "status", "--files", "--json"))
        return next((entry for entry in entries if entry["path"].endswith(w.path(name))), {})

    until(f"the state of {w.path(name)}", lambda: condition(entry()))


def put_clean(w: Writer, name: str, size: int) -> None:
    """Afterwards the file's reads depend on its object."""
    put(w, name, size)
    flush(w)
    free = "cv", "--dir", "c", "free", f":/s/{w.path(name)}"
    until("a clean file", lambda: b"only in the cache" not in subprocess.check_output(free, stderr=subprocess.STDOUT))


def expect_error(call: Callable[[], object], *codes: int) -> None:
    try:
        call()
    except OSError as error:
        if error.errno in codes:
            return
        raise
    raise AssertionError(f"no error of {codes}")


def idle_writer(w: Writer) -> None:
    saved = reach(w.site, "saved")
    with w.open("file", ANEW) as file:
        file.write(0, MIB)
        saved()
        file.write(5, MIB)


def early_parts(w: Writer) -> None:
    """With a long max_dirty_age, a growing file sends parts before its close. One is completed, and one is renamed."""
    if not RULES.exists():
        return
    w.site.cv("mount", "update", ":/s", "--param", "max_dirty_age=10m", "--param", "max_dirty=1GiB")
    for name in "stays", "moves":
        early = reach(w.site, "early")
        with w.open(name, ANEW) as file:
            file.write(0, 20 * MIB)
            early()
            await_entry(w, name, lambda entry: entry.get("done_bytes"))
            file.write(3, 100)
            if name == "moves":
                w.site.both(os.rename, w.path(name), w.path("moved"))
        flush(w)
    w.site.cv("mount", "update", ":/s", *pathlib.Path("parameters").read_text().split())


def removed_while_read(w: Writer) -> None:
    put_clean(w, "file", 5 * MIB)
    staged = reach(w.site, "stage")
    with w.site.open(w.path("file"), os.O_RDONLY, w.rng) as reader:
        w.site.both(os.unlink, w.path("file"))
        staged()
        for _ in range(8):
            reader.check()


def outgrown_cache(w: Writer) -> None:
    """The file spills, and is changed in place afterwards."""
    put_clean(w, "file", w.site.cache_bytes * 5 // 4)
    with w.open("file") as file:
        file.write(MIB + 1, 100)


def killed_uploader(w: Writer) -> None:
    daemons = json.loads(w.site.cv("local", "status", "--json"))
    worker = next(daemon["pid"] for daemon in daemons if daemon["daemon"] == "cv-worker")
    w.site.cv("config", "set", "worker.upload_rate=1MiB")
    put(w, "first", 7 * MIB)
    flush(w)  # that has used up the bandwidth of the next seconds
    fenced = reach(w.site, "fence")
    with w.open("file", ANEW) as file:
        file.write(0, 7 * MIB)
        file.both(os.fsync)
        await_entry(w, "file", lambda entry: entry.get("state") == "running")
        os.kill(worker, signal.SIGKILL)
        until("the end of the worker", lambda: not os.path.exists(f"/proc/{worker}"))
        w.site.cv("local", "up")
        fenced()
        w.site.cv("config", "unset", "worker.upload_rate")


def failed_write(w: Writer) -> None:
    """A file that got ENOSPC is blocked. It spills, so that the next file finds space."""
    flush(w)
    blocked, cleaned = reach(w.site, "block"), reach(w.site, "clean")
    w.site.cv("sync", "pause")
    failed = w.site.mount / w.path("failed")
    assert subprocess.run(["dd", "if=/dev/zero", f"of={failed}", "bs=1M", "count=100"], capture_output=True).returncode
    w.site.cv("sync", "resume")
    blocked()
    put(w, "next", w.site.cache_bytes // 2)
    cleaned()
    failed.unlink()


def refused_deletion(w: Writer) -> None:
    """With --rw, the rename fails, and the file is back at its key. In mode fs, the next file of that name waits."""
    if not RULES.exists():
        return
    put_clean(w, "file", 5 * MIB)
    if w.site.mode == "rw":
        with bucket_fault("--method DELETE --status 403 --code AccessDenied"):
            expect_error(lambda: os.rename(w.site.mount / w.path("file"), w.site.mount / w.path("other")), errno.EACCES, errno.EPERM)
        return
    in_doubt, fenced = reach(w.site, "delete"), reach(w.site, "wait_fence")
    with bucket_fault("--method DELETE --status 500"):
        w.site.both(os.unlink, w.path("file"))
        in_doubt()
        put(w, "file", 100)
        fenced()


def refused_copy(w: Writer) -> None:
    """The old file cannot be copied for its reader, so the file that replaces it waits."""
    if not RULES.exists() or w.site.mode != "fs":
        return
    put_clean(w, "file", 5 * MIB)
    blocked = reach(w.site, "wait_blocked_key")
    with w.site.open(w.path("file"), os.O_RDONLY, w.rng) as reader:
        with bucket_fault("--method PUT --status 403 --code AccessDenied"):
            w.site.both(os.unlink, w.path("file"))
            blocked()
        put(w, "file", 100)
        flush(w)
        reader.check()


def replaced_checkpoints(w: Writer) -> None:
    """The ledger sees each of these sequences at once, and has to order it."""
    def checkpoint(name: str, shard: str) -> None:
        w.site.both(os.mkdir, w.path(name))
        put(w, f"{name}/{shard}", 5 * MIB)
        put(w, f"{name}/_SUCCESS", 0)

    def rotated() -> None:
        w.site.both(os.rename, w.path("last"), w.path("older"))
        checkpoint("last", "a")

    def written_again() -> None:
        w.site.both(shutil.rmtree, w.path("last"))
        checkpoint("last", "b")

    def changed_beside_another() -> None:
        checkpoint("other", "a")
        w.site.both(os.unlink, w.path("last/_SUCCESS"))
        put(w, "last/c", 100)

    def replaced_by_file() -> None:
        w.site.both(shutil.rmtree, w.path("last"))
        put(w, "last", 100)

    def renamed_and_back() -> None:
        w.site.both(os.rename, w.path("last"), w.path("away"))
        w.site.both(os.rename, w.path("away"), w.path("last"))

    def exchanged() -> None:
        for old, new in ("older/a", "away"), ("other/a", "older/a"), ("away", "other/a"):
            w.site.both(os.rename, w.path(old), w.path(new))

    if w.site.mode != "fs":
        return
    checkpoint("last", "a")
    for sequence in rotated, written_again, changed_beside_another, replaced_by_file, renamed_and_back, exchanged:
        flush(w)
        w.site.cv("sync", "pause")
        sequence()
        w.site.cv("sync", "resume")


def rewritten_before_upload(w: Writer) -> None:
    """A marker waits for a file whose finished version a writer has emptied."""
    if w.site.mode != "fs":
        return
    waits = reach(w.site, "wait_writer")
    w.site.cv("sync", "pause")
    put(w, "shard", 5 * MIB)
    put(w, "_SUCCESS", 0)
    with w.open("shard", ANEW) as file:
        w.site.cv("sync", "resume")
        waits()
        file.write(0, MIB)


SCENES = (idle_writer, early_parts, removed_while_read, outgrown_cache, killed_uploader, failed_write, refused_deletion,
          refused_copy, replaced_checkpoints, rewritten_before_upload)
