# SPDX-License-Identifier: Apache-2.0
"""One cluster with three masters for all tests."""
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

import fsspec
import pytest

BIN = Path(os.environ.get("CV_BIN") or Path(__file__).resolve().parents[3] / "build/bin")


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
        assert pids
        try:
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
            yield
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)


@pytest.fixture(scope="session", autouse=True)
def cluster():
    top = tempfile.mkdtemp(prefix="cvpy")  # short, for the paths of sockets
    cluster = Cluster(f"{top}/c")
    os.environ["PATH"] = f"{BIN}:{os.environ['PATH']}"
    os.environ.pop("CURVINE_MASTERS", None)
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
def python():
    def run(code, *arguments):
        return subprocess.run([sys.executable, "-c", code, *arguments], capture_output=True, text=True, timeout=60)
    return run
