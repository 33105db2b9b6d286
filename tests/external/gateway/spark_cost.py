"""Counts in proxy.log the requests of Spark's commits: by S3A to the bucket "plain", and by the gateway and the jar to "data"."""
import os
import re

from pyspark.sql import SparkSession

ACCOUNTS = {"plain": ("PROXY", "S3_ACCESS", "S3_SECRET"), "data": ("AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")}
options = {"path.style.access": "true", "endpoint.region": os.environ["S3_REGION"],
           "aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider"}
for bucket, variables in ACCOUNTS.items():
    options.update({f"bucket.{bucket}.{name}": os.environ[variable] for name, variable in zip(("endpoint", "access.key", "secret.key"), variables)})
spark = SparkSession.builder.config(map={f"spark.hadoop.fs.s3a.{name}": value for name, value in options.items()}).getOrCreate()
too_many = []
with open("proxy.log") as log:
    for job, days, mode in ("first", 10, "static"), ("overwrite", 10, "static"), ("dynamic", 2, "dynamic"):
        rows, counts = spark.range(0, 200, 1, 2).selectExpr("id", f"id % {days} as day"), {}
        for way, url in ("direct", "s3a://plain/t"), ("gateway", "s3a://data/gateway"), ("jar", "cv:///data/jar"):
            log.read()
            rows.write.mode("overwrite").option("partitionOverwriteMode", mode).partitionBy("day").csv(url)
            requests = re.findall(r"[A-Z]+ /\S*", text := log.read())
            if way == "direct":  # so the output of jobs needs no condition from us either
                copies = [headers for headers in re.findall(r"(?:  PUT .*\n)+", text) if "x-amz-copy-source:" in headers]
                assert copies and not any("if-none-match:" in headers for headers in copies), "S3A renames exclusively"
            counts[way] = len(requests)
            print(job, way, *requests, sep="\n  ", flush=True)
        print("requests:", job, counts, flush=True)
        too_many += [(job, way) for way in counts if counts[way] > counts["direct"]]
assert not too_many, too_many
