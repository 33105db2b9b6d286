"""Writes a table through a mount, or reads it directly from s3://data/results.

    direct_readers.py write DIRECTORY NAME FIRST    two files NAME-*.parquet with 1,000 numbers from FIRST on
    direct_readers.py read READER...                prints the count and the sum of the numbers that each one finds
"""
import os
import sys

ENDPOINT, KEY, SECRET, REGION = (os.environ["S3_" + n] for n in ("ENDPOINT", "ACCESS", "SECRET", "REGION"))
PREFIX = "s3://data/results/"


def write(directory, name, first):
    import pyarrow.parquet
    for part in 0, 1:
        start = int(first) + 500 * part
        numbers = range(start, start + 500)
        table = pyarrow.table({"n": numbers, "text": [os.urandom(20).hex() for _ in numbers]})  # too large to be inline
        pyarrow.parquet.write_table(table, f"{directory}/.{name}.tmp")
        os.rename(f"{directory}/.{name}.tmp", f"{directory}/{name}-{part}.parquet")
    open(f"{directory}/_SUCCESS", "w").close()


def with_polars(pattern=""):
    import polars
    options = {"aws_endpoint_url": ENDPOINT, "aws_access_key_id": KEY, "aws_secret_access_key": SECRET, "aws_region": REGION,
               "aws_allow_http": "true"}
    return polars.scan_parquet(PREFIX + pattern, storage_options=options).collect()["n"].to_list()


def with_polars_glob():
    return with_polars("*")


def with_duckdb():
    import duckdb
    import duckdb_extensions
    duckdb_extensions.import_extension("httpfs")
    duckdb.sql(f"set autoinstall_known_extensions = false; load httpfs; create secret (type s3, key_id '{KEY}', secret '{SECRET}', "
               f"region '{REGION}', endpoint '{ENDPOINT.split('//')[1]}', url_style 'path', use_ssl false)")
    files = [name for name, in duckdb.sql(f"from glob('{PREFIX}**')").fetchall() if not name.endswith(("/_SUCCESS", "/"))]
    return [n for n, in duckdb.sql(f"select n from read_parquet({files})").fetchall()]


def with_pyarrow():
    import pyarrow.dataset
    import pyarrow.fs
    store = pyarrow.fs.S3FileSystem(access_key=KEY, secret_key=SECRET, region=REGION, endpoint_override=ENDPOINT)
    return pyarrow.dataset.dataset(PREFIX.removeprefix("s3://"), filesystem=store).to_table()["n"].to_pylist()


def with_spark():
    """It reads the server's directory of objects. Spark chooses the files in the same way for each file system."""
    from pyspark.sql import SparkSession
    spark = SparkSession.builder.master("local[1]").config("spark.ui.enabled", "false").config("spark.driver.host", "127.0.0.1").getOrCreate()
    return [row.n for row in spark.read.parquet("s3.data/data/results").select("n").collect()]


if sys.argv[1] == "write":
    write(*sys.argv[2:])
else:
    for reader in sys.argv[2:]:
        found = globals()["with_" + reader]()
        print(reader, len(found), sum(found))
