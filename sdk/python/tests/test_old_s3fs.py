# SPDX-License-Identifier: Apache-2.0
"""What holds for every version of s3fs.
pip may choose a very old one beside a new boto3, so tests/external/sdk/versions.bats runs this with those."""
from contextlib import closing

import pytest
import s3fs

import curvine
from curvine import urls


def options_for(endpoint):
    return {"key": "access", "secret": "secret", "skip_instance_cache": True, "client_kwargs": {"region_name": "r", "endpoint_url": endpoint}}


def connector(bucket, client, endpoint):
    return urls.file_system(bucket.url, client, options_for(endpoint))


def test_a_job_for_the_attached_service_uses_the_cluster(bucket, home, cvfs):
    with s3fs.S3FileSystem(**options_for(bucket.params["endpoint"])).open(f"{bucket.url}/in/a", "wb") as file:
        file.write(b"content")
    curvine.attach(f"{bucket.url}/in", f"{home}/in", params=bucket.params)
    curvine.attach(f"{bucket.url}/out", f"{home}/out", mode="fs", params=bucket.params)
    with closing(curvine.Client(fallback_after=60)) as client:
        fs = connector(bucket, client, bucket.params["endpoint"])
        with fs.open(f"{bucket.url}/in/a") as file:
            assert file.read() == b"content"
        with fs.open(f"{bucket.url}/out/b", "wb") as file:
            file.write(b"result")
        assert cvfs.cat(f"{home}/out/b") == b"result"
        assert fs.ls(f"{bucket.url}/out", detail=False) == [f"{bucket.name}/out/b"]


def test_a_job_for_another_service_does_not(bucket, home):
    curvine.attach(bucket.url, f"{home}/fs", mode="fs", params=bucket.params)
    with closing(curvine.Client(fallback_after=60)) as client, pytest.raises(OSError, match="aliases=none"):
        connector(bucket, client, bucket.params["endpoint"] + "/other").ls(bucket.url)
