"""Libraries of others against the gateway: clients.py NAME. The bucket is named data."""
import hashlib
import os
import random
import sys
import urllib.request

ENDPOINT, KEY, SECRET = (os.environ["AWS_" + n] for n in ("ENDPOINT_URL", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY"))
DATA = random.Random(1).randbytes(20 << 20)


def with_boto3() -> None:
    import io
    import boto3
    import botocore.config
    s3 = boto3.client("s3", endpoint_url=ENDPOINT, config=botocore.config.Config(signature_version="s3v4"))
    s3.upload_fileobj(io.BytesIO(DATA), "data", "a b/ü+")
    s3.copy({"Bucket": "data", "Key": "a b/ü+"}, "data", "copy")
    assert s3.get_object(Bucket="data", Key="copy")["Body"].read() == DATA
    assert [o["Key"] for o in s3.list_objects_v2(Bucket="data")["Contents"]] == ["a b/ü+", "copy"]
    put, get = (s3.generate_presigned_url(m, {"Bucket": "data", "Key": "link"}) for m in ("put_object", "get_object"))
    urllib.request.urlopen(urllib.request.Request(put, DATA[:999], method="PUT"))
    assert urllib.request.urlopen(get).read() == DATA[:999]
    assert s3.head_object(Bucket="data", Key="link")["ETag"] == f'"{hashlib.md5(DATA[:999]).hexdigest()}"'


def with_duckdb() -> None:
    import duckdb
    import duckdb_extensions
    duckdb_extensions.import_extension("httpfs")
    duckdb.sql(f"set autoinstall_known_extensions = false; load httpfs; create secret (type s3, key_id '{KEY}', secret '{SECRET}', "
               f"endpoint '{ENDPOINT.split('//')[1]}', url_style 'path', use_ssl false)")
    duckdb.sql("copy (select range as n, range % 3 as p from range(1000000)) to 's3://data/t' (format parquet, partition_by p)")
    assert duckdb.sql("select count(*), sum(n) from 's3://data/t/*/*.parquet'").fetchall() == [(1000000, 499999500000)]


def with_fsspec() -> None:
    import fsspec
    fs = fsspec.filesystem("webhdfs", host="127.0.0.1", port=int(ENDPOINT.split(":")[2]), token=os.environ["HADOOP_TOKEN"])
    fs.makedirs("/data/d")
    with fs.open("/data/d/x", "wb") as f:
        f.write(DATA)
    fs.mv("/data/d/x", "/data/d/y")
    assert (fs.ls("/data/d"), fs.cat_file("/data/d/y", 5, 9 << 20), fs.du("/data")) == (["/data/d/y"], DATA[5:9 << 20], len(DATA))
    fs.rm("/data/d", recursive=True)
    assert not fs.exists("/data/d")


def with_spark() -> None:
    from pyspark.sql import SparkSession
    builder = SparkSession.builder
    for name, value in {"endpoint": ENDPOINT, "endpoint.region": "us-east-1", "access.key": KEY, "secret.key": SECRET, "path.style.access": "true",
                        "aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider"}.items():
        builder = builder.config("spark.hadoop.fs.s3a." + name, value)
    spark = builder.getOrCreate()
    for count in 10, 100000:
        spark.range(count).selectExpr("id", "id % 2 as p").write.mode("overwrite").partitionBy("p").parquet("s3a://data/t")
    assert spark.read.parquet("s3a://data/t").selectExpr("sum(id)").first()[0] == 4999950000


globals()["with_" + sys.argv[1]]()
