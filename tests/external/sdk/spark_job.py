# SPDX-License-Identifier: Apache-2.0
"""For java.bats. Local mode repeats no task, so any error fails the job."""
import json
import subprocess
from pathlib import Path

from pyspark.sql import SparkSession, functions

ROWS = 201_000


def cv(*words):
    return subprocess.check_output(["cv", *words], text=True)


cv("fs", "mkdir", ":/events", ":/results")
spark = SparkSession.builder.config(map={
    "spark.ui.enabled": False,
    "spark.sql.shuffle.partitions": 4,
    "spark.shuffle.spill.numElementsForceSpillThreshold": 10_000,
    "spark.eventLog.enabled": True,
    "spark.eventLog.dir": "cv:///events",
    "spark.eventLog.compress": False,
    "spark.eventLog.rolling.enabled": False,
    "spark.hadoop.parquet.hadoop.vectored.io.enabled": True,
    "spark.hadoop.fs.AbstractFileSystem.cv.impl": "io.curvine.CurvineAbstractFileSystem",
}).getOrCreate()
spark.sparkContext.setLogLevel("WARN")


@functions.udf("long", useArrow=False)
def with_trouble(number):
    if number == ROWS // 2:
        subprocess.run(["signal-daemon", "KILL", "leader"], check=True)
    return 2 * number


def totals(frame):
    return tuple(frame.select(functions.count("n"), functions.sum("n"), functions.sum("twice")).first())


numbers = spark.read.csv("cv:///data/*.csv", schema="n long")
table = numbers.repartition(4).sortWithinPartitions("n").select("n", with_trouble("n").alias("twice"), (numbers.n % 3).alias("part"))
table.write.partitionBy("part").parquet("cv:///out/table")
assert "_temporary" not in cv("fs", "ls", ":/out/table")
daemons = json.loads(subprocess.run(["cv", "local", "status", "-o", "json"], stdout=subprocess.PIPE).stdout)
assert sum(not daemon["pid"] for daemon in daemons) == 2
expected = (ROWS, ROWS * (ROWS + 1) // 2, ROWS * (ROWS + 1))
written = spark.read.parquet("cv:///out/table")
assert totals(written) == expected
assert any(Path(spark.conf.get("spark.local.dir")).rglob("shuffle_*.data"))

for _ in range(2):
    written.write.mode("overwrite").parquet("cv:///results/copy")
assert totals(spark.read.parquet("cv:///results/copy")) == expected

# Structured streaming keeps its checkpoints through FileContext.
stream = spark.readStream.schema(written.schema).parquet("cv:///results/copy").writeStream.trigger(availableNow=True)
stream.start("cv:///results/streamed", format="parquet", checkpointLocation="cv:///results/checkpoints").awaitTermination()
assert totals(spark.read.parquet("cv:///results/streamed")) == expected

log = ":/events/" + spark.sparkContext.applicationId
spark.stop()
events = [json.loads(line) for line in cv("fs", "cat", log).splitlines()]
tasks = [event for event in events if event["Event"] == "SparkListenerTaskEnd"]
assert {task["Task End Reason"]["Reason"] for task in tasks} == {"Success"}
assert sum(task["Task Metrics"]["Disk Bytes Spilled"] for task in tasks) > 0
print("the job is right")
