"""A site. The team's directory :/team has the bucket at b, and the cluster's own files in own. Clients use TCP, as those of other hosts do."""
import json
import os
import uuid
from pathlib import Path
from typing import NamedTuple

from runner.host import BIN, ROOT, Process, run, start, until
from runner.systems import leader_of

TOOLS = Path(os.environ["CV_TOOLS"])
KEYS = {"full key": "cluster.key", "team's key": "team.key"}
READERS = "mount", "gateway", "library", "sampler", "URL sampler"
SAMPLE_BYTES = 16
TREE_FILES = 200  # of the tree that commands take
SHARDS, SHARD_BYTES = 4, 2 << 20  # of the model


class Size(NamedTuple):
    names: int = 10_000  # in the bucket, beside those of the job
    files: int = 300  # cached, beside those of the job
    workers: int = 1
    clients: int = 10  # idle mounts
    ranks: int = 2
    directories: int = 5  # of a data set


def sample_path(number: int, directories: int) -> str:
    """The paths and the contents are those of cv-epoch."""
    return f"p000/d{number % directories:06}/f{number:07}"


def sample_content(number: int) -> str:
    return f"{number % 251 + 1}\0".ljust(SAMPLE_BYTES, "x")


def name_for(what: str, key: str) -> str:
    """Each key gets its own data, so that its first reads are cold too."""
    return f"{what}-{key.split()[0]}".replace(" ", "-").replace("'", "").lower()


class Site:
    def __init__(self, size: Size, samples: int, masters: int) -> None:
        self.size, self.samples = size, samples
        self.ports = iter(map(int, os.environ["PORTS"].split()))
        self.id = str(uuid.uuid4())
        self.nodes: list[list[Process]] = []
        self.workers: list[Process] = []
        self.worker_ports: list[int] = []
        self.simulated_workers = self.simulated_mounts = 0
        self._start_bucket()
        self._start_masters(masters)
        self._start_workers()
        self.cv("full key", "fs", "mkdir", "-p", ":/team/own")
        self.cv("full key", "mount", "s3://data", ":/team/b", "--param", f"endpoint={self.endpoint}", "--param", "access_key=K",
                "--param", "secret_key=S", "--param", "max_staleness=1h")
        Path("results").mkdir()
        self.cv("full key", "mount", Path("results").resolve().as_uri(), ":/results", "--rw")  # each worker polls for its uploads
        self.cv("full key", "auth", "add", "team", "--subtree", ":/team", "--file", KEYS["team's key"])
        self.fill_cache()
        if size.clients:
            self.simulate_mounts(size.clients)

    def _start_bucket(self) -> None:
        objects: dict[str, dict[str, object]] = {f"cached/{n // 100:03}/{n}": {"size": 5000} for n in range(self.size.files)}
        for key in KEYS:
            objects |= {f"{name_for('tree', key)}/{n // 50}/{n}": {"size": 5000} for n in range(TREE_FILES)}
            objects |= {f"{name_for('model', key)}/{n}.safetensors": {"size": SHARD_BYTES} for n in range(SHARDS)}
            objects |= {f"{name_for(reader, key)}/{sample_path(n, self.size.directories)}": {"body": sample_content(n)}
                        for reader in READERS for n in range(self.samples)}
        Path("objects").write_text("".join(f"{key}\t{json.dumps(row)}\n" for key, row in objects.items()))
        port = next(self.ports)
        self.endpoint = f"http://127.0.0.1:{port}"
        start("bucket.log", ROOT / "tests/s3/mock-s3", "--listen", port, "--objects", "objects", "--numbered", "wide/%07d", self.size.names,
              ready="ready")

    def write_config(self, name: str, **sections: dict[str, object]) -> str:
        (run_dir := Path(name).resolve()).mkdir()
        Path(f"{name}.yaml").write_text(json.dumps({"cluster": {"masters": self.masters, "run_dir": str(run_dir)}, **sections}))
        return f"{name}.yaml"

    def _start_masters(self, count: int) -> None:
        """The leases are long, because a client that loses its lease on a busy machine also loses its catalog."""
        journal_ports, client_ports, self.master_ports = ([next(self.ports) for _ in range(count)] for _ in range(3))
        self.masters = [f"127.0.0.1:{port}" for port in client_ports]
        peers = ",".join(f"127.0.0.1:{journal}/{client}" for journal, client in zip(journal_ports, client_ports))
        Path("client").mkdir()
        Path("client/curvine.yaml").write_text(json.dumps({"cluster": {"masters": self.masters}}))
        for n in range(count):
            top = Path(f"node{n}").resolve()
            config = self.write_config(
                top.name, journal={"dir": f"{top}/journal", "listen": "127.0.0.1", "port": journal_ports[n], "http_port": 0},
                master={"dir": f"{top}/master", "listen": "127.0.0.1", "port": client_ports[n], "http_port": self.master_ports[n],
                        "replicas": 1, "lease_ms": "30s", "worker_heartbeat_ms": "1s", "worker_down_ms": "120s"})
            if n == 0:
                run(BIN / "cv", "-c", config, "auth", "init", "--closed")
            run(BIN / "cv-journal", "format", "-c", config, "--cluster", self.id, *(["--peers", peers] if count > 1 else ["--single"]),
                "--self", f"127.0.0.1:{journal_ports[n]}")
            run(BIN / "cv-master", "-c", config, "format", "--cluster", self.id)
            self.nodes.append([start(f"{top.name}.log", BIN / program, "-c", config) for program in ("cv-journal", "cv-master")])

    def _start_workers(self) -> None:
        for n in range(self.size.workers):
            top = Path(f"worker{n}").resolve()
            self.worker_ports.append(next(self.ports))
            config = self.write_config(top.name, worker={
                "host": top.name, "dirs": [f"[SSD:512MiB]{top}/data"], "listen": "127.0.0.1", "advertise": "127.0.0.1", "port": 0,
                "http_port": self.worker_ports[n], "threads": 1, "reserve_bytes": "64MiB"})
            run(BIN / "cv-worker", "-c", config, "format", "--cluster", self.id)
            self.workers.append(start(f"{top.name}.log", BIN / "cv-worker", "-c", config))
        for n in range(self.size.workers):
            until(lambda: "registered with" in Path(f"worker{n}.log").read_text())
            Path(f"worker{n}/worker.sock").unlink()

    def client(self, key: str) -> tuple[object, ...]:
        """A prefix for commands."""
        return "env", f"CURVINE_CONFIG={Path('client/curvine.yaml').resolve()}", f"CURVINE_KEY_FILE={Path(KEYS[key]).resolve()}"

    def cv(self, key: str, *words: object) -> str:
        return run(*self.client(key), BIN / "cv", "--timeout", "300s", *words)

    def fill_cache(self) -> None:
        self.cv("full key", "load", "-r", ":/team/b/cached")

    def _simulate(self, *arguments: object) -> None:
        start(f"crowd-{self.simulated_workers + self.simulated_mounts}.log", *self.client("full key"), TOOLS / "cv-crowd", *arguments, ready="ready")

    def simulate_mounts(self, count: int) -> None:
        self._simulate("-f", self.simulated_mounts + 1, ",".join(self.masters), count, "idle")
        self.simulated_mounts += count

    def simulate_workers(self, count: int) -> None:
        """They own a share of all files, but have no data. So no activity that reads may follow."""
        self._simulate("-w", ",".join(self.masters), count)
        self.simulated_workers += count

    def leader(self) -> int:
        return leader_of(self.master_ports) if len(self.nodes) > 1 else 0
