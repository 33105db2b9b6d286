"""A job that keeps its URLs: connector URL ENDPOINT. URL/in is attached in mode cache, URL/out in mode fs. It stops the cluster."""
import errno
import os
import pickle
import random
import subprocess
import sys

import curvine.urls
import fsspec
from curvine._late_file import LateFile

from . import ACCOUNT, ACCOUNT_KEY

url, endpoint = sys.argv[1:]
scheme = url.partition(":")[0]
OPTIONS = {"gs": {"token": "anon", "project": "p", "endpoint_url": endpoint},
           "az": {"connection_string": f"DefaultEndpointsProtocol=http;AccountName={ACCOUNT};AccountKey={ACCOUNT_KEY};BlobEndpoint={endpoint}"}}

direct = fsspec.filesystem(scheme, **OPTIONS[scheme])
curvine.urls.install(scheme, client=curvine.Client(fallback_after=8))
fs = fsspec.filesystem(scheme, **OPTIONS[scheme])
for turn, writer in enumerate([fs, direct]):
    data = random.Random(turn).randbytes(200_000)
    for name in "in/a", "in/b", "other":
        writer.pipe_file(f"{url}/{name}", data)
    assert fs.cat(f"{url}/in/a") == fs.open(f"{url}/in/a").read() == fs.cat_file(f"{url}/other") == data
    assert fs.cat_file(f"{url}/in/a", 5, 10) == data[5:10]
    fs.ls(f"{url}/in")
assert curvine.urls.counters().read_bytes == 2 * (2 * len(data) + 5), curvine.urls.counters()

# A listed file asks the store at its first use.
late = f"{url}/in/late"
direct.pipe_file(late, b"old")
fs.invalidate_cache()
fs.ls(f"{url}/in")
unused, listed, early, sent = (fs.open(late) for _ in range(4))
assert isinstance(listed, LateFile) and early.size == 3
unused.close()
assert "_file" not in vars(unused)
direct.pipe_file(late, b"new\nlines")
before = curvine.urls.counters().read_bytes
with listed, fs.open(late, "r") as text:
    assert (listed.seek(0, 2), listed.seek(0), listed.readline(), listed.info()["size"]) == (9, 0, b"new\n", 9)
    assert text.read() == "new\nlines"
assert curvine.urls.counters().read_bytes >= before + 18
assert pickle.loads(pickle.dumps(sent)).read() == b"new\nlines"
try:
    raise AssertionError(f"a file of the replaced object gives {early.read()}")
except OSError as error:
    assert error.errno == errno.ESTALE

fs.pipe(f"{url}/out/d/a", b"unsaved")
assert fs.cat(f"{url}/out/d/a") == fs.open(f"{url}/out/d/a").read() == b"unsaved" and not direct.exists(f"{url}/out/d/a")
assert fs.ls(f"{url}/out/d") == fs.find(f"{url}/out") == fs.glob(f"{url}/out/*/*") == ["data/out/d/a"]
fs.mv(f"{url}/out/d/a", f"{url}/out/d/b")
assert fs.cat_ranges([f"{url}/out/d/b"], [2], [6]) == [b"save"]
fs.rm(f"{url}/out/d", recursive=True)
assert not fs.exists(f"{url}/out/d/b")

if scheme == "az":  # without an endpoint, adlfs talks to the global cloud
    plain = fsspec.filesystem(scheme, account_name=ACCOUNT, account_key=ACCOUNT_KEY)
    assert plain._store_url("data/a") == f"az://data@{ACCOUNT}.blob.core.windows.net/a"
    assert plain._own_path("data/out/a") == "/out/a"

if scheme == "gs":  # gcsfs follows its variable from one call to the next
    os.environ["STORAGE_EMULATOR_HOST"] = endpoint
    follower = fsspec.filesystem(scheme, token="anon", project="p")
    follower.pipe(f"{url}/out/kept", b"kept")
    os.environ["STORAGE_EMULATOR_HOST"] = endpoint + "/other"
    try:
        follower.pipe(f"{url}/out/kept", b"a test")
    except OSError as error:
        assert "aliases=none" in str(error)
    assert fs.cat(f"{url}/out/kept") == b"kept"

with fs.open(f"{url}/in/a") as file:
    start = file.read(10)
    subprocess.run(["cv", "local", "down", "--force"], check=True)
    assert fs.cat(f"{url}/in/b") == start + file.read() == data
assert curvine.urls.counters().fallbacks == 2, curvine.urls.counters()
