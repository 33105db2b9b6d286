"""Hosts and daemons. A host has its own network on the wire (tests/support/tools/cv_wire.c), its own boot id, and a directory hN."""
from __future__ import annotations

import dataclasses
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time
import uuid
from typing import Any, Callable, TypeVar

from .history import Wrong

MASTERS, WORKERS, HERE = (1, 2, 3), (4, 5, 6, 7), 8  # the load, the gateway and the store run on host HERE
MOUNTS = {"mount4": 4, "mount5": 5, "mount8": HERE}
DIRECT_MOUNT = "mount5"  # has fuse.direct_io
ID = "0f8fad5b-d9cb-469f-a165-70867728950e"
STORE_URL, STORE_KEY, GATEWAY_URL = f"http://10.77.0.{HERE}:7070", "access:secret", "http://127.0.0.1:7071"
RELAY_PORT, RELAY_RULES = 7072, "relay.rules"  # writable attachments reach the store through tests/s3/fault-proxy
FENCE = "--param=fence=3s"  # the objects of a dead uploader wait twice as long
SSD_MIB, MEM_MIB = 128, 32
CACHE_MIB = len(WORKERS) * (SSD_MIB + MEM_MIB)
T = TypeVar("T")


def config_of(host: int) -> str:
    return os.path.abspath(f"h{host}/curvine.yaml")


def peer_of(host: int) -> str:
    return f"10.77.0.{host}:8996"


def until(what: str, ask: Callable[[], T], seconds: float = 90, pause: float = 0.3) -> T:
    deadline, why = time.time() + seconds, ""
    while time.time() < deadline:
        try:
            if answer := ask():
                if (took := time.time() - deadline + seconds) > 20:
                    print(f"it took {took:.0f} s until {what}")
                return answer
        except (Wrong, OSError) as error:
            why = str(error)
        time.sleep(pause)
    raise Wrong(f"not within {seconds} s: {what}. {why}")


def on(host: int, *command: str) -> list[str]:
    boot = f'mount --make-rprivate /proc && mount --bind h{host}/boot_id /proc/sys/kernel/random/boot_id && exec "$@"'
    return ["cv-wire", os.environ["WIRE"], "exec", str(host), "unshare", "--mount", "--propagation=unchanged", "sh", "-c", boot, "-", *command]


def run(*command: str) -> str:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180)
    if done.returncode:
        raise Wrong(f"{' '.join(command)}: status {done.returncode}\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return done.stdout


def cv(*arguments: str, host: int = HERE) -> str:
    command = ["cv", "-c", config_of(host), *arguments]
    return run(*command if host == HERE else on(host, *command))


def ask(*arguments: str) -> Any:
    return json.loads(cv(*arguments, "--json"))


def wire(*rule: object) -> None:
    run("cv-wire", os.environ["WIRE"], *map(str, rule))


@dataclasses.dataclass
class Daemon:
    kind: str
    host: int
    command: list[str]
    process: subprocess.Popen[bytes] | None = None

    @property
    def name(self) -> str:
        return os.path.basename(self.command[-1]) if self.kind == "mount" else f"{self.kind}{self.host}"

    @property
    def pid(self) -> int:
        """Of a mount: its daemon, not its supervisor."""
        assert self.process
        return int(run("pgrep", "-n", "-P", str(self.process.pid), "-x", "cv-mountd")) if self.kind == "mount" else self.process.pid

    def start(self) -> None:
        with open(f"{self.name}.log", "ab") as log:
            self.process = subprocess.Popen(on(self.host, *self.command), stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def stop(self, how: int = signal.SIGKILL) -> None:
        if self.process and self.process.poll() is None:
            (os.killpg if how == signal.SIGKILL else os.kill)(self.process.pid, how)
            if self.kind == "mount" and how == signal.SIGKILL:  # its supervisor may wait for a page
                subprocess.run(["umount", "--no-canonicalize", "--force", self.command[-1]], capture_output=True)
            self.process.wait(60)

    def usage(self) -> dict[str, int]:
        pid = self.pid
        status = pathlib.Path(f"/proc/{pid}/status").read_text()
        used = int(re.findall(r"RssAnon:\s*(\d+)", status)[0]) << 10
        if self.kind == "journal":  # its smallest cache takes longer than a run to fill
            metrics = run(*on(self.host, "curl", "-s", "http://127.0.0.1:9004/metrics"))
            used -= int(re.findall(r"(?m)^curvine_journal_cache_used_bytes (\d+)", metrics)[0])
        return {"pid": pid, "MiB": used >> 20, "descriptors": len(os.listdir(f"/proc/{pid}/fd"))}


class Cluster:
    def __init__(self, block_mib: int, mounts: dict[str, int] = MOUNTS, **master_options: str) -> None:
        self.incarnation, self.mounts, self.master_options = 1, mounts, master_options
        places = [(kind, host) for host in MASTERS for kind in ("journal", "master")] + [("worker", host) for host in WORKERS] + [("gateway", HERE)]
        daemons = [Daemon(kind, host, [f"cv-{kind}", "--config", config_of(host)]) for kind, host in places]
        daemons += [Daemon("mount", host, ["cv-fuse", "-c", config_of(host), *["-s", "fuse.direct_io=true"] * (name == DIRECT_MOUNT),
                                           ":/", os.path.abspath(f"mnt/{name}")]) for name, host in mounts.items()]
        servers = pathlib.Path(__file__).parents[2] / "s3"
        daemons += [Daemon("store", HERE, ["env", "S3_ACCESS=access", "S3_SECRET=secret", "S3_REGION=any-region",
                                           f"{servers}/serve", STORE_URL.removeprefix("http://"), "store/"])]
        daemons += [Daemon("relay", HERE, [f"{servers}/fault-proxy", f"--address=10.77.0.{HERE}", f"--listen={RELAY_PORT}",
                                           "--to", STORE_URL.split(":")[-1], "--rules", RELAY_RULES])]
        self.daemons = {daemon.name: daemon for daemon in daemons}
        for host in (*MASTERS, *WORKERS, HERE):
            self.configure(host, block_mib)

    def configure(self, host: int, block_mib: int) -> None:
        home, address = pathlib.Path(f"h{host}").absolute(), f"10.77.0.{host}"
        (home / "run").mkdir(parents=True)
        (home / "boot_id").write_text(f"{uuid.uuid4()}\n")
        (home / "curvine.yaml").write_text(json.dumps({
            "cluster": {"masters": [f"10.77.0.{n}:8995" for n in MASTERS], "run_dir": f"{home}/run"},
            "journal": {"dir": f"{home}/journal", "listen": address, "cache_bytes": "64MiB", "memtable_bytes": "4MiB"},
            "master": {"dir": f"{home}/master", "listen": address, "block_bytes": f"{block_mib}MiB", "replicas": 2, "flush_bytes": "4MiB",
                       "cache_bytes": "8MiB", **self.master_options},
            "worker": {"dirs": [f"[SSD:{SSD_MIB}MiB]{home}/ssd", f"[MEM:{MEM_MIB}MiB]{home}/mem"], "listen": address, "advertise": address,
                       "host": f"host{host}", "reserve_bytes": "64MiB", "upload_rate": "8MiB", "index_cache_bytes": "8MiB"},
            "fuse": {"crashes_max": 1000},
            "gateway": {"listen": GATEWAY_URL.removeprefix("http://")},
        }, indent=2))

    def of_kind(self, *kinds: str) -> list[Daemon]:
        return [daemon for daemon in self.daemons.values() if daemon.kind in kinds]

    def format(self, daemon: Daemon, *how: str) -> None:
        self.erase(daemon)
        run(*on(daemon.host, *daemon.command, *(how or ["format"]), "--cluster", ID))

    def erase(self, daemon: Daemon) -> None:
        for name in ("ssd", "mem") if daemon.kind == "worker" else (daemon.kind,):
            shutil.rmtree(f"h{daemon.host}/{name}", ignore_errors=True)

    def join(self, host: int) -> None:
        """Start an empty journal and master, for `cv raft add` or `replace`."""
        journal, master = self.daemons[f"journal{host}"], self.daemons[f"master{host}"]
        self.format(journal, "join", "--incarnation", str(self.incarnation))
        self.format(master)
        journal.start()
        master.start()

    def start_store(self) -> None:
        self.daemons[f"store{HERE}"].start()
        until("the store answers", lambda: run("curl", "-s", STORE_URL))

    def start_servers(self) -> None:
        cv("auth", "init", "--closed")
        for host in MASTERS + WORKERS:
            shutil.copy(f"h{HERE}/cluster.key", f"h{host}")
        for daemon in self.of_kind("journal", "master", "worker"):
            voters = ["--peers", ",".join(map(peer_of, MASTERS)), "--self", peer_of(daemon.host)]
            self.format(daemon, "format", *voters * (daemon.kind == "journal"))
            daemon.start()
        until("a master leads", self.leader)
        cv("auth", "add", "load", "--role", "read-write", "--file", "load.key")
        cv("fs", "mkdir", ":/plain")

    def start(self, directory: bool) -> None:
        self.daemons[f"relay{HERE}"].start()
        self.start_servers()
        keys = [f"--param={p}" for p in ("region=any-region", "access_key=access", "secret_key=secret")]
        for name, mode in (("behind", ["--mode", "fs", FENCE]), ("through", ["--rw", FENCE]), ("cold", [])):
            endpoint = f"http://10.77.0.{HERE}:{RELAY_PORT}" if mode else STORE_URL
            if mode and directory:
                cv("mount", "file://" + os.path.abspath(f"store/data/{name}"), f":/{name}", *mode)
            else:
                cv("mount", f"s3://{name}", f":/{name}", *mode, *keys, f"--param=endpoint={endpoint}")
        self.start_clients()

    def start_clients(self) -> None:
        for name in self.mounts:
            os.makedirs(f"mnt/{name}", exist_ok=True)
        for daemon in self.of_kind("mount", "gateway"):
            daemon.start()
        self.wait_until_whole()

    def stop(self) -> None:
        for daemon in reversed(self.daemons.values()):
            daemon.stop()

    def leader(self) -> int:
        return next((int(node["address"].split(":")[0].split(".")[-1]) for node in ask("node", "list") if node["state"] == "leading"), 0)

    def id_of(self, kind: str, host: int) -> str:
        nodes = [node for node in ask("node", "list") if node["role"] == kind and node["state"] != "out"]
        return str(next(node["node"] for node in nodes if node["address"].startswith(f"10.77.0.{host}:")))

    def wait_until_whole(self) -> None:
        """The next fault must not meet a cluster that still lacks a voter or a replica."""
        for daemon in self.daemons.values():
            if daemon.process and daemon.process.poll() is not None:
                raise Wrong(f"{daemon.name} has ended with status {daemon.process.returncode}")
        until("all voters follow", lambda: ask("raft", "status")["status"] == "OK")
        until("all workers are up", lambda: sum(worker["state"] == "up" for worker in ask("fs", "df")) == len(WORKERS))
        until("all blocks have their replicas", lambda: (said := ask("scrub", "status"))["repair"] != "looking" and not said["short_blocks"])
        until("the mounts serve", lambda: all(os.path.isdir(f"mnt/{name}/plain") for name in self.mounts))
        until("the gateway answers", lambda: run("curl", "-s", GATEWAY_URL))

    def describe(self) -> None:
        for command in ("health", "fs df", "scrub status", "sync status --files", "fsck"):
            subprocess.run(["cv", "-c", config_of(HERE), "--timeout", "10s", *command.split()], stdin=subprocess.DEVNULL)
