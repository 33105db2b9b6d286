# SPDX-License-Identifier: Apache-2.0
"""Paths below a mount of this host, and new top-level directories."""
import errno
import os
import pickle
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import fsspec
import pyarrow.parquet
import pytest

import curvine
from curvine import _samples


def test_a_save_below_a_mount_reaches_the_bucket(home: str, cvfs: Any, mounted: Any, tmp_path: Path) -> None:
    (tmp_path / "store").mkdir()
    curvine.attach(f"file://{tmp_path}/store", f"{home}/run", mode="fs")
    point = mounted(f"{home}/run")
    with curvine.open(point / "step/a", "w", parents=True) as file:
        file.write("a")
    cvfs.pipe(f"{point}/step/b", b"b")
    cvfs.mv(f"{point}/step/b", f"{point}/step/c")
    curvine.flush(point)
    assert sorted(os.listdir(tmp_path / "store/step")) == ["a", "c"]
    assert cvfs.glob(f"{point}/*/*") == [f"{point}/step/a", f"{point}/step/c"]
    assert not cvfs.exists(f"cv://{point}/step/a") and not cvfs.exists(f"{point}/../mnt-2") and not cvfs.exists(f"{point}x/step")
    assert list(_samples.Files(cvfs.client, point, "a").read(cvfs.client, [0], 1)) == [(f"{point}/step/a", b"a")]
    for file in curvine.open(point / "step/a", "rb"), cvfs.open(f"{point}/step/a"):
        with file:
            assert str(point).encode() not in pickle.dumps(file)  # another host may lack the mount


@pytest.mark.skipif(os.geteuid() != 0, reason="only root mounts")
def test_other_mounts_that_show_or_cover_a_part(home: str, cvfs: Any, mounted: Any, tmp_path: Path, python: Any) -> None:
    cvfs.pipe({f"{home}/shown/f": b"shown", f"{home}/covered/f": b"covered"})
    point, bound = mounted(home), tmp_path / "with space"
    bound.mkdir()
    assert cvfs.exists(f"{point}/covered/f")
    subprocess.run(["mount", "--bind", point / "shown", bound], check=True)
    try:
        subprocess.run(["mount", "-t", "tmpfs", "none", point / "covered"], check=True)
        try:
            assert cvfs.cat(f"{bound}/f") == b"shown" and not cvfs.exists(f"{point}/covered/f")
        finally:
            subprocess.run(["umount", point / "covered"], check=True)
    finally:
        subprocess.run(["umount", bound], check=True)
    assert not cvfs.exists(f"{bound}/f")


def test_a_name_with_two_meanings_is_refused(cluster: Any, home: str, cvfs: Any, mounted: Any) -> None:
    point = mounted(home)
    cluster.cv("fs", "mkdir", "-p", f":{point}")
    cvfs.pipe({f"{home}/both": b"mounted", f":{point}/both": b"literal", f"{home}/d/only": b"mounted"})
    for call, name in (cvfs.cat, "both"), (curvine.load, "both"), (cvfs.touch, "new"):
        with pytest.raises(OSError, match=f":{home}/{name}, .* or :{point}/{name}") as refusal:
            call(f"{point}/{name}")
        assert refusal.value.errno == errno.ENOTUNIQ
    cvfs.pipe(f"{point}/d/new", b"new")
    assert cvfs.cat(f"{point}/d/only") == b"mounted" and cvfs.cat(f"{home}/d/new") == b"new"
    for url in f"cv://{point}/both", f"cv:/{point}/both", f":{point}/both":
        assert cvfs.cat(url) == b"literal"
    with fsspec.open(f"cv:/{point}/both") as file:
        assert file.read() == b"literal"
    assert list(cvfs.cat(cvfs.find(f"cv:/{point.parent}")).values()) == [b"literal"]


def test_a_mount_of_another_cluster_is_refused(cluster: Any, home: str, mounted: Any) -> None:
    point = mounted(home)
    with tempfile.TemporaryDirectory(prefix="cvpy") as top:
        other = type(cluster)(f"{top}/c")
        try:
            other.cv("local", "up", "--capacity", "256MiB")
            client = curvine.Client(config=f"{top}/c/curvine.yaml")
            with pytest.raises(OSError, match=f"{point} is a mount of another cluster"):
                curvine.open(point / "f", "w", client=client, parents=True)
            curvine.open("/without/attachments", "w", client=client, parents=True).close()
            client.close()
        finally:
            other.cv("local", "down", "--force")


def test_no_save_makes_a_top_level_directory(home: str, cvfs: Any, tmp_path: Path) -> None:
    curvine.attach(f"file://{tmp_path}", f"{home}/store")
    top = f"{home}-mistyped"
    cvfs.pipe(f"{home}/f", b"x")
    for save in (lambda: cvfs.pipe(f"{top}/a/b", b"x"), lambda: fsspec.open(f"cv:/{top}/a", "w").open(), lambda: cvfs.open(f"{top}/a", "ab"),
                 lambda: cvfs.makedirs(top, exist_ok=True), lambda: cvfs.mkdir(f"{top}/a"), lambda: cvfs.mv(f"{home}/f", f"{top}/f"),
                 lambda: cvfs.copy(home, f"{top}/", recursive=True), lambda: curvine.open(f"{top}/a", "w", parents=True)):
        with pytest.raises(FileNotFoundError, match=f"The attachments are :/.* cv fs mkdir :{top}"):
            save()
    assert not cvfs.exists(top)
    cvfs.mkdir(top)
    cvfs.makedirs(top, exist_ok=True)
    cvfs.pipe(f"{top}/a/b", b"x")


def test_listed_names_begin_like_the_given_path(home: str, cvfs: Any) -> None:
    table, top = pyarrow.table({"n": [1, 2], "day": ["mon", "tue"]}), home[1:]
    pyarrow.parquet.write_to_dataset(table, f"{top}/t", partition_cols=["day"], filesystem=cvfs)
    assert pyarrow.parquet.read_table(f"{top}/t", filesystem=cvfs).num_rows == 2
    assert cvfs.ls(top, detail=False) == cvfs.glob(f"{top}/*") == [f"{top}/t"]
    assert cvfs.ls(f"cv://{top}", detail=False) == cvfs.glob(f"{top[:-1]}?/t") == [f"{home}/t"]
