# SPDX-License-Identifier: Apache-2.0
"""Each cell of the table in docs/guides/unchanged.md. A program writes to the bucket, and then reads the same URL in each of its ways."""
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import curvine

PAGE = Path(__file__).resolve().parents[4] / "docs/guides/unchanged.md"
TABLE = "import pyarrow as pa; table = pa.table({'n': range(5000)})"
PARQUET = f"{TABLE}; import pyarrow.parquet as pq; pq.write_table(table, URL + '/t.parquet', filesystem=fsspec.filesystem('s3'))"
CATALOG = """from pyiceberg.catalog.sql import SqlCatalog
catalog = SqlCatalog('c', uri='sqlite:///catalog.db', warehouse=URL, **{'py-io-impl': 'pyiceberg.io.fsspec.FsspecFileIO'})
"""
# How each writes, and what gives its numbers back. pyarrow never gets a bare URL: it would ask Amazon for the region.
PROGRAMS = {
    "pandas": (PARQUET, "import pandas; n = pandas.read_parquet(URL + '/t.parquet', storage_options={'anon': False}).n"),
    "pyarrow": (PARQUET, """import pyarrow.parquet as pq
n = pq.read_table(URL + '/t.parquet', filesystem=fsspec.filesystem('s3'))['n'].to_pylist()"""),
    "polars": (PARQUET, "import polars; n = polars.read_parquet(URL + '/t.parquet')['n']"),
    "DuckDB": (PARQUET, """import duckdb
db = duckdb.connect(config={'autoinstall_known_extensions': False, 'autoload_known_extensions': False})
db.register_filesystem(fsspec.filesystem('s3'))
n = [row[0] for row in db.sql(f"from '{URL}/t.parquet'").fetchall()]"""),
    "dask": (PARQUET, "import dask.dataframe as dd; n = dd.read_parquet(URL + '/t.parquet').n.compute()"),
    "zarr": ("import zarr, numpy; zarr.save_array(URL + '/z', numpy.arange(5000))", "import zarr; n = zarr.open_array(URL + '/z', mode='r')[:]"),
    "Delta": (f"{TABLE}; import deltalake; deltalake.write_deltalake(URL + '/d', table)",
              "import deltalake; n = deltalake.DeltaTable(URL + '/d').to_pyarrow_table()['n'].to_pylist()"),
    "Iceberg": (f"{CATALOG}{TABLE}; catalog.create_namespace('a'); catalog.create_table('a.t', table.schema).append(table)",
                CATALOG + "n = catalog.load_table('a.t').scan().to_arrow()['n'].to_pylist()"),
    "Lance": (f"{TABLE}; import lance; lance.write_dataset(table, URL + '/l')",
              "import lance; n = lance.dataset(URL + '/l').to_table()['n'].to_pylist()"),
    "webdataset": ("""import webdataset
with fsspec.open(URL + '/s.tar', 'wb') as file, webdataset.TarWriter(file) as shard:
    for n in range(5000):
        shard.write({'__key__': str(n), 'cls': n})""", """import webdataset
webdataset.gopen_schemes['s3'] = lambda url, mode, *rest, **options: fsspec.filesystem('s3').open(url, mode)
n = [int(sample['cls']) for sample in webdataset.WebDataset(URL + '/s.tar', shardshuffle=False)]"""),
    "datasets": (PARQUET, """import datasets
n = [row['n'] for row in datasets.load_dataset('parquet', data_files=URL + '/t.parquet', split='train', streaming=True)]"""),
}
CELLS = {name: {"fsspec": by_fsspec, "gateway": by_gateway} for name, by_fsspec, by_gateway in
         re.findall(r"^\| (?:Hugging Face )?`?(\w+)`? \| (.*) \| (.*) \|$", PAGE.read_text(), re.MULTILINE)}


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_program_keeps_its_paths(name, bucket, cluster, gateway, tmp_path):
    def run(code, **variables):
        quiet = {"AWS_ALLOW_HTTP": "true", "HF_HUB_OFFLINE": "1", "HF_UPDATE_DOWNLOAD_COUNTS": "0", "HF_HOME": str(tmp_path),
                 "AWS_DEFAULT_REGION": "r", "XDG_CACHE_HOME": str(tmp_path)}
        subprocess.run([sys.executable, "-c", f"import fsspec; URL = {bucket.url!r}\n{code}"], check=True, cwd=tmp_path,
                       env=os.environ | bucket.environment | quiet | variables)

    write, read = PROGRAMS[name]
    end = "import os; os._exit(0)" if name == "Delta" else ""  # it often aborts in Python's shutdown, also on a local directory
    run(write)
    curvine.attach(bucket.url, f"/{bucket.name}", params=bucket.params)
    assert set(CELLS[name].values()) != {"no"}
    for way, cell in CELLS[name].items():
        cluster.cv("free", "-r", bucket.url)
        run(f"{read}\nassert list(n) == list(range(5000))\n{end}", **{"CURVINE_URLS": "s3"} if way == "fsspec" else gateway)
        assert (curvine.cache_share(bucket.url).cached_bytes > 0) == (cell != "no"), way
