# SPDX-License-Identifier: Apache-2.0
"""The manual's advice for resuming must keep whole checkpoints, and only those."""
import re
import shutil
import time
from pathlib import Path
from typing import Any

import numpy
import orbax.checkpoint as ocp

MANUAL = Path(__file__).resolve().parents[4] / "docs/guides/checkpoints.md"


def files(top: Path) -> set[Path]:
    return {path.relative_to(top) for path in top.rglob("*") if path.is_file()}


def test_orbax_resumes_from_what_the_advice_keeps(cluster: Any, bucket: Any, mounted: Any, tmp_path: Path) -> None:
    marker, = re.findall(r"Orbax has\s+`(\S+)`", MANUAL.read_text())
    params = [f"--param={name}={value}" for name, value in bucket.params.items()]
    cluster.cv("mount", "--mode", "fs", bucket.url, f":/{bucket.name}", *params)
    run, weights = mounted(f"/{bucket.name}") / "run", numpy.random.default_rng(1).random(1 << 20, "f4")
    with ocp.CheckpointManager(run) as manager:
        manager.save(1, args=ocp.args.StandardSave({"weights": weights}))
    stored, deadline = bucket.directory / "run/1", time.time() + 60
    while not (stored / marker).exists():
        assert time.time() < deadline, "the advice would remove a whole checkpoint"
        time.sleep(0.005)
    assert files(stored) == files(run / "1")
    shutil.copytree(stored, tmp_path / "resumed/1")
    with ocp.CheckpointManager(tmp_path / "resumed") as manager:
        assert (manager.restore(1, args=ocp.args.StandardRestore({"weights": weights}))["weights"] == weights).all()
