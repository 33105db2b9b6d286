# SPDX-License-Identifier: Apache-2.0
"""Loading, pinning, freeing and flushing, with progress and cancellation."""
import json
import threading
from concurrent.futures import CancelledError
from pathlib import Path
from typing import Any

import pytest

import curvine


def test_pin_free_and_their_progress(home: str, tmp_path: Path) -> None:
    (tmp_path / "f").write_bytes(bytes(1 << 20))
    curvine.attach(f"file://{tmp_path}", f"{home}/b")
    seen: list[curvine.Progress] = []
    curvine.pin(f"{home}/b", progress=seen.append)
    assert seen[-1][1:] == (1, 1 << 20, 1, 1 << 20) and str(seen[-1]).startswith("1 of 1 files, 1 of 1 MiB, ")
    curvine.free(f"{home}/b")
    assert curvine.cache_share(f"{home}/b").cached_bytes == 1 << 20
    curvine.unpin(f"{home}/b")
    curvine.free(f"{home}/b")
    assert curvine.cache_share(f"{home}/b").cached_bytes == 0


def test_flush_waits_for_the_bucket_or_says_why_not(cluster: Any, home: str, cvfs: Any, tmp_path: Path) -> None:
    curvine.attach(f"file://{tmp_path}", f"{home}/b", mode="fs")
    cvfs.pipe(f"{home}/b/f", b"saved")
    curvine.flush(f"{home}/b/f")
    assert (tmp_path / "f").read_bytes() == b"saved"
    cvfs.pipe(f"{home}/in the cluster alone", b"x")
    with pytest.raises((OSError, ValueError)):
        curvine.flush(f"{home}/in the cluster alone")


@pytest.mark.parametrize("error", [CancelledError, KeyboardInterrupt])
def test_a_cancelled_load_ends_its_job(cluster: Any, home: str, tmp_path: Path, error: type[BaseException]) -> None:
    def states() -> list[str]:
        return [job["state"] for job in json.loads(cluster.cv("jobs", "list", "--json")) if home in json.dumps(job)]

    def watch(progress: curvine.Progress) -> None:
        if states() and error is KeyboardInterrupt:
            raise KeyboardInterrupt
        if states():
            cancel.set()

    (tmp_path / "f").write_bytes(bytes(1 << 20))
    curvine.attach(f"file://{tmp_path}", f"{home}/b")
    cancel = threading.Event()
    with cluster.stopped("cv-worker"), pytest.raises(error):
        curvine.load(f"{home}/b", progress=watch, cancel=cancel)
    assert states() in (["cancelled"], ["cancelling"])


@pytest.mark.parametrize("call", [curvine.load, curvine.pin, curvine.unpin, curvine.free, curvine.flush, curvine.cache_share])
def test_a_missing_path_raises_the_usual_error(home: str, call: Any) -> None:
    with pytest.raises(FileNotFoundError, match="missing"):
        call(f"{home}/missing")
