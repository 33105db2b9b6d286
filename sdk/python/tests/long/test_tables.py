# SPDX-License-Identifier: Apache-2.0
import datasets
import duckdb
import pandas


def test_pandas_reads_the_symlinked_files_of_a_table(home, mounted):
    pandas.DataFrame({"n": range(10)}).to_parquet(f"cv:/{home}/t/a.parquet")
    top = mounted(f"{home}/t")
    (top / "b.parquet").symlink_to("a.parquet")
    (top / "dangling").symlink_to("nothing")
    assert len(pandas.read_parquet(f"cv:/{home}/t")) == 20


def test_duckdb(home, cvfs):
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as db:
        db.register_filesystem(cvfs)
        db.sql(f"copy (select range as n, range % 3 as part from range(300000)) to 'cv:/{home}/t' (format parquet, partition_by part)")
        db.sql(f"copy (select 'ü' as text) to 'cv:/{home}/a.csv'")
        assert len(cvfs.glob(f"{home}/t/*/*.parquet")) == 3
        assert db.sql(f"select count(*), sum(n) from 'cv:/{home}/t/*/*.parquet' where part = 1").fetchall() == [(100000, 14999950000)]
        assert db.sql(f"from 'cv:/{home}/a.csv'").fetchall() == [("ü",)]


def test_datasets(home, tmp_path, monkeypatch):
    monkeypatch.setattr(datasets.config, "HF_UPDATE_DOWNLOAD_COUNTS", False)
    rows = {"n": list(range(5000)), "text": [f"row {n}" for n in range(5000)]}
    made = datasets.Dataset.from_dict(rows)
    made.save_to_disk(f"cv:/{home}/saved")
    assert datasets.load_from_disk(f"cv:/{home}/saved").to_dict() == rows
    made.to_parquet(f"cv:/{home}/parquet/0.parquet")
    options = dict(data_files=f"cv:/{home}/parquet/*.parquet", split="train", cache_dir=str(tmp_path))
    assert datasets.load_dataset("parquet", **options).to_dict() == rows
    assert [row["n"] for row in datasets.load_dataset("parquet", streaming=True, **options)] == rows["n"]
