# SPDX-License-Identifier: Apache-2.0
"""The commands of the README, in a new environment outside the checkout. The git URL installs HEAD."""
import os
import subprocess
import sys
from pathlib import Path

import pytest

import curvine

ROOT = Path(__file__).resolve().parents[4]
# The fixture "bucket" moves XDG_CACHE_HOME, and with it the compiler's cache. Below make, the build would use only one core.
USERS_ENVIRONMENT = {name: value for name, value in os.environ.items() if name not in ("MAKELEVEL", "MAKEFLAGS")}


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_installed_package_reads_a_bucket(bucket, home, tmp_path, source):
    bucket.put("hello", b"from the bucket")
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params)
    [wheel] = (ROOT / "build/python/dist").glob("*manylinux*.whl")
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "venv"], check=True)
    subprocess.run([tmp_path / "venv/bin/pip", "install", "-q", wheel if source == "wheel" else f"git+file://{ROOT}#subdirectory=sdk/python"],
                   check=True, cwd=tmp_path, env=USERS_ENVIRONMENT)
    code = f"import fsspec; print(fsspec.open('cv:/{home}/b/hello', 'rt').open().read())"
    assert subprocess.run([tmp_path / "venv/bin/python", "-c", code], cwd=tmp_path, stdout=subprocess.PIPE, text=True).stdout == "from the bucket\n"
