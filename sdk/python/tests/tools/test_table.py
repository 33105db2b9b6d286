# SPDX-License-Identifier: Apache-2.0
"""Each cell of the table of tools in docs/guides/python.md. A program writes to ROOT and reads that again, and the bucket must have it."""
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pandas
import pyarrow.fs
import pytest

import curvine

PAGE = Path(__file__).resolve().parents[4] / "docs/guides/python.md"
WAYS = ("mount", "cv", "gateway")
FRAME = "import pandas; frame = pandas.DataFrame({'n': range(5000), 'part': [0, 1] * 2500})\n"
# pyarrow's own S3 client would ask Amazon for the region of a bare URL.
ARROW = """import fsspec, os, pyarrow.fs
fs, path = fsspec.url_to_fs(ROOT)
if ROOT.startswith('s3:'):
    fs = pyarrow.fs.S3FileSystem(endpoint_override=os.environ['AWS_ENDPOINT_URL'], region='r')
"""
PROGRAMS = {
    "pandas": FRAME + """frame.to_parquet(ROOT + '/t', partition_cols=['part'], **OPTIONS); frame.to_csv(ROOT + '/t.csv.gz')
n = pandas.read_parquet(ROOT + '/t', **OPTIONS).n; assert len(pandas.read_csv(ROOT + '/t.csv.gz')) == 5000""",
    "pyarrow": FRAME + ARROW + """import pyarrow.parquet as pq
pq.write_to_dataset(pyarrow.table(frame), path + '/t', partition_cols=['part'], filesystem=fs)
n = pq.read_table(path + '/t', filesystem=fs)['n'].to_pylist()""",
    "Polars": """import polars
polars.LazyFrame({'n': range(5000)}).sink_parquet(ROOT + '/t.parquet'); n = polars.scan_parquet(ROOT + '/t.parquet').collect()['n']""",
    "DuckDB": """import duckdb, fsspec
db = duckdb.connect(config={'autoinstall_known_extensions': False, 'autoload_known_extensions': False})
if '://' in ROOT:
    fs = fsspec.filesystem(ROOT[:2]); db.register_filesystem(fs)
if ROOT.startswith('s3:'):  # DuckDB lists the target first, and s3fs raises for a missing one
    fsspec.filesystem('s3').touch(ROOT + '/t/_empty')
db.sql(f"copy (select range as n, range % 2 as part from range(5000)) to '{ROOT}/t' (format parquet, partition_by part, append)")
n = [row[0] for row in db.sql(f"select n from '{ROOT}/t/*/*.parquet'").fetchall()]""",
    "dask": FRAME + """import dask.dataframe as dd, distributed
with distributed.Client(n_workers=1, threads_per_worker=2, host='127.0.0.1', dashboard_address=None):
    dd.from_pandas(frame, npartitions=4).to_parquet(ROOT + '/t', **OPTIONS); n = dd.read_parquet(ROOT + '/t', **OPTIONS).n.compute()""",
    "Ray Data": ARROW + """import ray
ray.init(address='local', num_cpus=2, include_dashboard=False, object_store_memory=100 << 20, _node_ip_address='127.0.0.1')
ray.data.range(5000, override_num_blocks=2).write_parquet(path + '/t', filesystem=fs)
n = [row['id'] for row in ray.data.read_parquet(path + '/t', filesystem=fs).take_all()]""",
    "datasets": """import datasets
made = datasets.Dataset.from_dict({'n': range(5000)}); made.save_to_disk(ROOT + '/saved'); made.to_parquet(ROOT + '/t.parquet')
assert len(datasets.load_from_disk(ROOT + '/saved')) == 5000
n = [row['n'] for row in datasets.load_dataset('parquet', data_files=ROOT + '/t.parquet', split='train', streaming=True)]""",
    "Lightning": """import lightning, torch
from lightning.pytorch.demos.boring_classes import BoringModel
def fit(steps, **options):
    trainer = lightning.Trainer(default_root_dir=ROOT, max_steps=steps, accelerator='cpu', enable_progress_bar=False)
    trainer.fit(BoringModel(), **options); trainer.save_checkpoint(ROOT + '/last.ckpt')
    return trainer.global_step
n = range(1000 * fit(2) + 1000 * fit(3, ckpt_path=ROOT + '/last.ckpt'))""",
    "accelerate": """import accelerate, torch
accelerator = accelerate.Accelerator(cpu=True); model = accelerator.prepare(torch.nn.Linear(1, 5000))
model.bias.data = torch.arange(5000.); accelerator.save_state(ROOT + '/state')
model.bias.data.zero_(); accelerator.load_state(ROOT + '/state'); n = model.bias.tolist()""",
    "PyTorch": """import torch, torch.distributed.checkpoint as dcp
dcp.save({'n': torch.arange(5000)}, checkpoint_id=ROOT + '/step', no_dist=True)
state = {'n': torch.zeros(5000, dtype=torch.int64)}; dcp.load(state, checkpoint_id=ROOT + '/step', no_dist=True); n = state['n'].tolist()""",
}
CELLS = {name: dict(zip(WAYS, cells)) for name, *cells in
         re.findall(r"^\| (?:Hugging Face )?`?([\w ]+)`?[^|]* \| (.*) \| (.*) \| (.*) \|$", PAGE.read_text(), re.MULTILINE)}


def test_the_table_shows_only_what_the_programs_do() -> None:
    assert list(CELLS) == ["tool", *PROGRAMS]
    for name, program in PROGRAMS.items():
        for cell in CELLS[name].values():
            advice = re.fullmatch(r"yes|no(?::.*)?|\w+ `(.*)`", cell)
            assert advice and (advice[1] or "") in program, f"{name}: {cell}"


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("name", PROGRAMS)
def test_a_cell(name: str, way: str, bucket: Any, mounted: Any, writing_gateway: dict[str, str], tmp_path: Path) -> None:
    curvine.attach(bucket.url, f"/{bucket.name}", rw=True, params=bucket.params | {"umask": "000"})
    root = mounted(f"/{bucket.name}") if way == "mount" else f"cv://{bucket.name}" if way == "cv" else bucket.url
    options = {"storage_options": {"anon": False}} if way == "gateway" else {}  # makes them use s3fs
    code = f"ROOT, OPTIONS = {str(root)!r}, {options}\n{PROGRAMS[name]}\nassert sorted(n) == list(range(5000))"
    done = subprocess.run([sys.executable, "-c", code], cwd=tmp_path, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=600,
                          env=os.environ | writing_gateway | {"HF_HOME": str(tmp_path), "AWS_REGION": "r", "AWS_DEFAULT_REGION": "r"})
    works = done.returncode == 0 and any(path.is_file() for path in bucket.directory.rglob("*"))
    assert works != CELLS[name][way].startswith("no"), done.stdout[-3000:]


def test_pandas_reads_a_table_with_directory_objects_from_the_bucket_only_without_s3fs(bucket: Any, mounted: Any) -> None:
    curvine.attach(bucket.url, f"/{bucket.name}", rw=True, params=bucket.params)
    pandas.DataFrame({"n": [1, 2], "part": [0, 1]}).to_parquet(mounted(f"/{bucket.name}") / "t", partition_cols=["part"])
    arrow = pyarrow.fs.S3FileSystem(endpoint_override=bucket.params["endpoint"], region="r", access_key="access", secret_key="secret")
    assert len(pandas.read_parquet(f"{bucket.name}/t", filesystem=arrow)) == 2
    with pytest.raises(FileNotFoundError, match="part=0/"):
        pandas.read_parquet(f"{bucket.url}/t", storage_options=bucket.options)
