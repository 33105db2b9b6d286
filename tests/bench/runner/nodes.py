"""Up to three journals with their masters, which a benchmark starts and kills one by one. They are numbered from 0."""
import json
import os
from pathlib import Path

from .host import BIN, Process, await_port, free_port, memory_mib, metric, run, start, until
from .systems import leader_of


def cv(*words: object, check: bool = True) -> str:
    return run(BIN / "cv", *words, check=check)


def await_response(path: str) -> None:
    until(lambda: cv("--timeout", "5s", "fs", "stat", path, check=False), pause=0)


class Nodes:
    def __init__(self, count: int = 1, **master_options: str) -> None:
        self.peers, self.addresses = ([f"127.0.0.1:{free_port()}" for _ in range(3)] for _ in range(2))
        self.http_ports = [free_port() for _ in range(3)]
        self.journals: dict[int, Process] = {}
        self.masters: dict[int, Process] = {}
        for n in range(3):
            (top := Path(f"node{n}").resolve()).mkdir()
            Path(f"{n}.yaml").write_text(json.dumps({
                "cluster": {"run_dir": str(top), "masters": self.addresses},
                "journal": {"dir": f"{top}/journal", "listen": "127.0.0.1", "port": int(self.peers[n].split(":")[1]), "http_port": 0},
                "master": {"dir": f"{top}/master", "listen": "127.0.0.1", "port": int(self.addresses[n].split(":")[1]),
                           "http_port": self.http_ports[n], **master_options}}))
        os.environ["CURVINE_CONFIG"] = os.path.abspath("0.yaml")
        self.id = run(BIN / "cv-master", "format", "--cluster", "new", "--open").strip()
        run(BIN / "cv-journal", "format", "--cluster", self.id, "--single", "--self", self.peers[0], "--open")
        self.start(0)
        await_response(":/")
        cv("raft", "set-addr", self.peers[0], self.peers[0], "--clients", self.addresses[0])
        for n in range(1, count):
            self.add(n)

    def start(self, n: int) -> None:
        self.journals[n], self.masters[n] = (start(f"{n}.log", BIN / program, "-c", f"{n}.yaml") for program in ("cv-journal", "cv-master"))

    def kill(self, n: int) -> None:
        for daemon in self.journals[n], self.masters[n]:
            daemon.kill()
            daemon.wait()

    def restart(self, path: str) -> None:
        """Kills the first node, and returns when it has found the path again."""
        self.kill(0)
        self.start(0)
        await_response(path)

    def add(self, n: int) -> None:
        run(BIN / "cv-journal", "join", "-c", f"{n}.yaml", "--cluster", self.id, "--open")
        run(BIN / "cv-master", "-c", f"{n}.yaml", "format", "--cluster", self.id, "--open")
        self.start(n)
        await_port(self.http_ports[n])
        cv("raft", "add", self.peers[n], "--clients", self.addresses[n], "--timeout", "30m")

    def leader(self) -> int:
        return leader_of(self.http_ports)

    def term(self) -> int:
        return int(json.loads(cv("raft", "status", "--json", check=False))["term"])

    def metric(self, name: str) -> float:
        return metric(self.http_ports[0], f"master_{name}")

    def most_mib(self) -> float:
        return memory_mib(self.masters[self.leader()].pid, kind="VmHWM")
