# SPDX-License-Identifier: Apache-2.0
"""The first examples of docs/guides/python.md and unchanged.md run, and print what their pages show."""
import re
import subprocess
from pathlib import Path

import pandas
import pytest

import curvine

ROOT = Path(__file__).resolve().parents[3]


@pytest.fixture
def typed(bucket, home, python, monkeypatch, tmp_path):
    """typed(part) runs the example in that part of the manual. Its paths lie below home."""
    for name, value in (bucket.environment | {"AWS_DEFAULT_REGION": bucket.params["region"]}).items():
        monkeypatch.setenv(name, value)

    def run(part):
        text = subprocess.check_output([ROOT / "tests/support/manual-part", part], text=True)
        [code] = re.findall(r"^```python\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
        child = python(re.sub(r"/(data|result)\b", rf"{home}/\1", code).replace("s3://bucket", bucket.url))
        assert child.returncode == 0, child.stderr
        (tmp_path / "printed").write_text(child.stdout)
        check = subprocess.run(["bash", "-c", '. "$0" && shown "$@"', ROOT / "tests/system/shown.bash", part, tmp_path / "printed"])
        assert check.returncode == 0, child.stdout
    return run


def test_pandas_reads_a_bucket_and_writes_a_result(typed, bucket, home, cvfs):
    bucket.put("train/0.parquet", pandas.DataFrame({"n": range(5000)}).to_parquet())
    typed("python")
    assert b"count,5000" in cvfs.cat(f"{home}/result.csv")


def test_a_program_counts_its_reads_by_url(typed, bucket, home):
    bucket.put("tables/a", b"x" * 100_000)
    curvine.attach(bucket.url, f"{home}/data", params=bucket.params)
    typed("urls")
