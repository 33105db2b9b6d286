# SPDX-License-Identifier: Apache-2.0
"""One cluster with three masters for all tests."""
import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

import fsspec
import pytest

ROOT = Path(__file__).resolve().parents[3]
BIN = Path(os.environ.get("CV_BIN") or ROOT / "build/bin")


class Cluster:
    def __init__(self, directory):
        self.directory = directory

    def cv(self, *words):
        return subprocess.run([BIN / "cv", *words, "--dir", self.directory], check=True, stdout=subprocess.PIPE, text=True, timeout=90).stdout

    def pids(self, daemon):
        return [row["pid"] for row in json.loads(self.cv("local", "status", "-o", "json")) if row["daemon"].startswith(daemon)]

    def leader(self):
        states = [node["state"] for node in json.loads(self.cv("node", "list", "-o", "json")) if node["role"] == "master"]
        return self.pids("cv-master")[states.index("leading")]

    @contextlib.contextmanager
    def stopped(self, daemon):
        pids = self.pids(daemon)
        environment = {**os.environ, "CURVINE_LOCAL": str(self.directory), "PATH": f"{BIN}:{os.environ['PATH']}"}
        try:
            subprocess.run([ROOT / "tests/external/sdk/signal-daemon", "STOP", daemon], check=True, env=environment, timeout=90)
            yield
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)

    def kill_leader(self):
        """Returns when it has ended: until then, cv local up would not start it again."""
        pid = self.leader()
        os.kill(pid, signal.SIGKILL)
        subprocess.run(["tail", f"--pid={pid}", "-s", "0.02", "-f", "/dev/null"], check=True, timeout=90)


class Bucket:
    """Of a real S3 server. Each object is a file below directory."""

    def __init__(self, top, endpoint):
        self.name = uuid.uuid4().hex
        self.url, self.directory = f"s3://{self.name}", top / self.name
        self.params = {"endpoint": endpoint, "region": "r", "access_key": "access", "secret_key": "secret"}
        self.environment = dict(zip(["AWS_ENDPOINT_URL", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], self.params.values()))
        self.options = {"endpoint_url": endpoint, "key": "access", "secret": "secret", "client_kwargs": {"region_name": "r"}}  # of s3fs
        self.directory.mkdir()

    def put(self, key, data):
        (self.directory / key).parent.mkdir(parents=True, exist_ok=True)
        (self.directory / key).write_bytes(data)


@pytest.fixture(scope="session")
def s3_server(tmp_path_factory):
    top = tmp_path_factory.mktemp("s3")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with subprocess.Popen([ROOT / "tests/s3/serve", f"127.0.0.1:{port}", f"{top}/"], stdout=subprocess.DEVNULL,
                          env={**os.environ, "S3_ACCESS": "access", "S3_SECRET": "secret", "S3_REGION": "r"}) as server:
        try:
            while server.poll() is None:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.02)
            assert server.poll() is None
            yield top / "data", f"http://127.0.0.1:{port}"
        finally:
            server.terminate()


@pytest.fixture
def bucket(s3_server, monkeypatch, tmp_path_factory):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))  # for the saved attachments
    return Bucket(*s3_server)


@pytest.fixture(scope="module")
def shared_bucket(s3_server):
    return Bucket(*s3_server)


def serve_gateway(cluster, key, role):
    """Yields the environment of its clients."""
    cluster.cv("auth", "add", key.parent.name, "--role", role, "--file", key)
    access, secret = key.read_text().split()[-1].split(":")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with subprocess.Popen(["cv-gateway", "--set", f"gateway.listen=127.0.0.1:{port}", "--set", "gateway.http_port=0"]) as server:
        while server.poll() is None:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    break
            time.sleep(0.02)
        yield {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}", "AWS_ACCESS_KEY_ID": access, "AWS_SECRET_ACCESS_KEY": secret}
        server.terminate()


@pytest.fixture(scope="module")
def gateway(cluster, tmp_path_factory):
    yield from serve_gateway(cluster, tmp_path_factory.mktemp("gateway") / "key", "read-only")


@pytest.fixture(scope="module")
def writing_gateway(cluster, tmp_path_factory):
    yield from serve_gateway(cluster, tmp_path_factory.mktemp("gateway") / "key", "read-write")


@pytest.fixture
def mounted(cluster, tmp_path):
    """mounted(path) mounts a directory of the namespace."""
    point = tmp_path / "mnt"

    def mount(path):
        point.mkdir()
        cluster.cv("mount", f":{path}", point)
        return point
    yield mount
    if point.exists():
        cluster.cv("umount", "--force", point)


@pytest.fixture(scope="session", autouse=True)
def cluster():
    top = tempfile.mkdtemp(prefix="cvpy")  # short, for the paths of sockets
    cluster = Cluster(f"{top}/c")
    os.environ["PATH"] = f"{BIN}:{os.environ['PATH']}"
    os.environ.pop("CURVINE_MASTERS", None)
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    os.environ["CURVINE_CONFIG"] = f"{cluster.directory}/curvine.yaml"
    try:
        cluster.cv("local", "up", "--masters", "3", "--capacity", "1GiB")
        yield cluster
    finally:
        cluster.cv("local", "down", "--force")
        shutil.rmtree(top)


@pytest.fixture
def cvfs():
    return fsspec.filesystem("cv")


@pytest.fixture
def home(cvfs):
    path = f"/{uuid.uuid4().hex}"
    cvfs.mkdir(path)
    return path


@pytest.fixture
def steadily():
    """steadily(cost, most) measures cost() four times, and three must be within the bound. A renewal or a lost lease may break it once.

    Warm the cache first. tests/system/lib.bash has the same rule.
    """
    def check(cost, most, least=0):
        costs = [cost() for _ in range(4)]
        assert sum(least <= one <= most for one in costs) >= 3, f"the costs were {costs}, and {least} to {most} are allowed"
    return check


@pytest.fixture
def python():
    def run(code, *arguments):
        return subprocess.run([sys.executable, "-c", code, *arguments], capture_output=True, text=True, timeout=60)
    return run
