# SPDX-License-Identifier: Apache-2.0
"""For unchanged.bats: tpch_job.py JAR PASS...

Each pass runs the 22 queries of TPC-H, as Spark's tests in JAR have them, on tables at s3a://data/tpch. Its rows go to PASS.rows.
The pass "stopped" kills the whole cluster during the ninth query.
"""
import os
import subprocess
import sys
import threading
import time
import zipfile
from pathlib import Path

from pyspark.sql import SparkSession

TABLES = "customer", "lineitem", "nation", "orders", "part", "partsupp", "region", "supplier"

spark = SparkSession.builder.config(map={"spark.ui.enabled": False, "spark.ui.showConsoleProgress": False,
                                         "spark.sql.shuffle.partitions": 4}).getOrCreate()
spark.sparkContext.setLogLevel("ERROR")
fs = spark._jvm.org.apache.hadoop.fs.Path("s3a://data/").getFileSystem(spark._jsc.hadoopConfiguration())


def counters():
    return dict(fs.getCounters()) if "curvine" in fs.getClass().getName() else {}


def kill_at_next_read(before):
    while counters()["read_bytes"] == before["read_bytes"]:
        time.sleep(0.01)
    subprocess.run(["signal-daemon", "KILL", "cv-"], check=True)


def run_queries(name):
    with zipfile.ZipFile(sys.argv[1]) as jar:
        for number in map(int, os.environ.get("QUERIES", "").split() or range(1, 23)):
            killer = threading.Thread(target=kill_at_next_read if (name, number) == ("stopped", 9) else id, args=[counters()], daemon=True)
            killer.start()
            rows = spark.sql(jar.read(f"tpch/q{number}.sql").decode()).collect()
            killer.join(300)
            assert not killer.is_alive(), "the query read nothing through the cache"
            yield from sorted(f"{number} {tuple(row)}\n" for row in rows)


def write_and_read(url):
    for count in 1000, 2000:
        spark.range(count).write.mode("overwrite").parquet(url)
        assert spark.read.parquet(url).selectExpr("max(id)").first()[0] == count - 1


for table in TABLES:
    spark.sql(f"create table {table} using parquet location 's3a://data/tpch/{table}'")
for name in sys.argv[2:]:
    began, before = time.monotonic(), counters()
    if name == "writes":
        for url in "s3a://data/tpch/written", "s3a://data/out/written", "s3a://data/elsewhere":
            write_and_read(url)
    else:
        if name == "cold":
            subprocess.run(["cv", "free", "-r", "s3a://data/tpch"], check=True)
        Path(f"{name}.rows").write_text("".join(run_queries(name)))
    print(f"pass {name}: {time.monotonic() - began:.1f} s", *(f"{n}={v - before[n]}" for n, v in counters().items()), flush=True)
