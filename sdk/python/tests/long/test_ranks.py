# SPDX-License-Identifier: Apache-2.0
"""Real programs run as four ranks on two mounts of one directory, as they would on two hosts."""
import functools
import hashlib
import http.server
import json
import os
import random
import subprocess
import sys
import threading
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

RANKS = 4
PACKAGES = 6
MODULES = 40


@pytest.fixture
def hosts(cluster, home, tmp_path):
    points = [tmp_path / "a", tmp_path / "b"]
    try:
        for point in points:
            point.mkdir()
            cluster.cv("mount", f":{home}", point)
        yield points
    finally:
        for point in filter(os.path.ismount, points):
            cluster.cv("umount", "--force", point)


def run(*command, **environment):
    done = subprocess.run([sys.executable, "-m", *map(str, command)], env={**os.environ, **environment}, text=True, timeout=800,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, done.stdout
    assert "Stale file handle" not in done.stdout  # caches only warn of their errors
    return done.stdout


# ---- training ----

def train(last_step, directories):
    run("torch.distributed.run", "--nnodes=1", f"--nproc-per-node={RANKS}", "--rdzv-backend=c10d", "--rdzv-endpoint=127.0.0.1:0",
        "--local-addr=127.0.0.1", Path(__file__).with_name("ranks_train.py"), last_step, *directories,
        GLOO_SOCKET_IFNAME="lo", OMP_NUM_THREADS="1", TORCHINDUCTOR_COMPILE_THREADS="1", HF_HUB_OFFLINE="1")
    return [json.loads((directories[0] / f"rank-{rank}.json").read_text()) for rank in range(RANKS)]


def checkpoints(directory):
    return {one.name: sorted(os.listdir(one)) for one in (directory / "run").iterdir()}


def test_the_trainer_saves_rotates_and_resumes_and_its_ranks_share_compiled_code(hosts, tmp_path):
    first = train(6, hosts)
    assert [rank["steps"] for rank in first] == [[1, 2, 3, 4, 5, 6]] * RANKS
    assert sum(rank["misses"] for rank in first) > 0
    assert sorted(checkpoints(hosts[1])) == ["checkpoint-4", "checkpoint-6"]

    resumed = train(10, hosts[::-1])  # each rank reads what it wrote through the other mount
    assert [rank["steps"] for rank in resumed] == [[7, 8, 9, 10]] * RANKS
    assert all(rank["hits"] > 0 and rank["misses"] == 0 for rank in resumed), resumed

    disk = tmp_path / "disk"
    disk.mkdir()
    (disk / "compiled").symlink_to(hosts[0] / "compiled")  # which saves a minute
    unbroken = train(10, [disk])
    assert {rank["weights"] for rank in resumed} == {unbroken[0]["weights"]}
    assert sorted(checkpoints(disk)) == ["checkpoint-10", "checkpoint-8"]
    assert checkpoints(hosts[0]) == checkpoints(hosts[1]) == checkpoints(disk)


# ---- installing packages ----

class Index(http.server.SimpleHTTPRequestHandler):
    def end_headers(self):
        self.send_header("Cache-Control", "max-age=3600")
        super().end_headers()

    def do_GET(self):
        self.server.downloads += self.path.endswith(".whl")
        super().do_GET()

    def log_message(self, *arguments):
        pass


def make_wheel(top, name):
    rng = random.Random(name)
    files = {f"{name}/m{i // 10}/f{i}.py": b"DATA = %r\n" % rng.randbytes(rng.choice([10, 3000, 50000])) for i in range(MODULES)}
    info = f"{name}-1.0.dist-info"
    records = {f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n".encode(),
               f"{info}/WHEEL": b"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"}
    records[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in [*files, *records, f"{info}/RECORD"]).encode()
    (top / name).mkdir(parents=True)
    path = top / name / f"{name}-1.0-py3-none-any.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        for member, data in {**files, **records}.items():
            wheel.writestr(member, data)
    digest = hashlib.sha256(path.read_bytes()).hexdigest()
    (top / name / "index.html").write_text(f'<!DOCTYPE html><a href="{path.name}#sha256={digest}">{path.name}</a>')
    return files


@pytest.fixture
def index(tmp_path):
    """A package index on the loopback. Installers do not cache the wheels of a local directory as they cache downloads."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Index, directory=tmp_path / "index")) as server:
        server.downloads, server.names = 0, [f"ranks{i}" for i in range(PACKAGES)]
        server.files = {path: data for name in server.names for path, data in make_wheel(tmp_path / "index", name).items()}
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


INSTALLERS = {
    "pip": ["pip", "--isolated", "install", "--disable-pip-version-check", "--no-compile", "--trusted-host=127.0.0.1"],
    "uv": ["uv", "--no-config", "pip", "install", "--python", sys.executable],
}


@pytest.mark.parametrize("installer", INSTALLERS)
def test_installers_share_one_cache(installer, hosts, index):
    def install(target, cache, rank):
        top = hosts[rank % len(hosts)]
        run(*INSTALLERS[installer], f"--index-url=http://127.0.0.1:{index.server_port}", "--cache-dir", top / cache,
            "--target", top / f"{target}-{rank}", *index.names, no_proxy="127.0.0.1")
        other = hosts[(rank + 1) % len(hosts)] / f"{target}-{rank}"
        assert {str(path.relative_to(other)): path.read_bytes() for path in other.glob("*/*/*.py")} == index.files

    def install_on_all(target, cache):
        before = index.downloads
        with ThreadPoolExecutor(RANKS) as ranks:
            list(ranks.map(functools.partial(install, target, cache), range(RANKS)))
        return index.downloads - before

    for attempt in range(3):  # the ranks race only while the cache is empty
        assert install_on_all(f"cold{attempt}", f"cache{attempt}") >= PACKAGES
    assert install_on_all("warm", "cache0") == 0
