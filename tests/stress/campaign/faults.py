"""The faults. Each one undoes itself, and says whose calls it may delay or fail. All other calls must go on."""
from __future__ import annotations

import dataclasses
import math
import os
import pathlib
import random
import shutil
import signal
import subprocess
import time
from typing import TYPE_CHECKING, Any, Callable

from .cluster import DIRECT_MOUNT, HERE, MASTERS, MOUNTS, RELAY_RULES, WORKERS, Cluster, Daemon, ask, cv, peer_of, run, until, wire
from .history import clock

if TYPE_CHECKING:
    from .ways import Event

DAEMONS = ("journal", "master", "worker", "mount", "gateway", "store")
ALL = [*(f"{how}-{kind}" for how in ("kill", "freeze", "slow") for kind in DAEMONS),
       "wipe-master", "wipe-worker", "cut-master", "cut-worker", "restart-mount", "transfer-journal", "drain-worker", "restore-master",
       "late-store", "refuse-store"]
OUTAGE_SECONDS = 45  # longer than five attempts
FENCED_SECONDS = 7  # a call may wait for the fences of two steps
RECOVERY_SECONDS = 1
REPLACE_A_PROCESS = ("kill", "wipe", "restart")
SPARE_NOBODY = ("restore-master", "kill-gateway", "kill-store")  # they cannot run once some hosts are spared


def stop_for(pid: int, seconds: float) -> None:
    os.kill(pid, signal.SIGSTOP)
    time.sleep(seconds)
    os.kill(pid, signal.SIGCONT)


def relay_for(seconds: float, rule: str) -> None:
    pathlib.Path(RELAY_RULES).write_text(rule)
    time.sleep(seconds)
    os.unlink(RELAY_RULES)


@dataclasses.dataclass
class Fault:
    name: str
    began: float
    ended: float = math.inf
    victims: set[str] = dataclasses.field(default_factory=set)  # ways, and "store" for all that needs a bucket

    def excuses(self, event: Event) -> bool:
        if event.kind == "old":  # the supervisor cannot drop the pages behind a read that waits for the daemon
            return self.began < event.ended < self.ended and self.name.startswith("freeze mount") and event.way in self.victims - {DIRECT_MOUNT}
        is_victim = event.way in self.victims or ("store" in self.victims and not event.path.startswith("plain"))
        return event.kind != "wrong" and is_victim and event.began < self.ended and event.ended > self.began


class Faults:
    def __init__(self, cluster: Cluster, order: Callable[[str], Any], rng: random.Random, longest: float) -> None:
        self.cluster, self.order, self.rng, self.longest = cluster, order, rng, longest
        self.past: list[Fault] = []
        self.spared: set[int] = set()  # hosts whose processes stay, so that their growth shows

    def inject(self, name: str) -> None:
        how, kind = name.split("-")
        daemons = [daemon for daemon in self.cluster.of_kind(kind) if how not in REPLACE_A_PROCESS or daemon.host not in self.spared]
        if not daemons or (how == "restore" and self.spared):
            return
        daemon, leader = self.rng.choice(daemons), until("a master leads", self.cluster.leader)
        if self.rng.random() < 0.8:
            daemon = next((other for other in daemons if other.host == leader), daemon)
        fault = Fault(f"{how} {daemon.name}{' (leader)' * (daemon.host == leader)}", time.time())
        if how != "restart" and kind in ("mount", "gateway", "store"):
            fault.victims = {daemon.name, kind}
        if how == "cut":
            fault.victims = {name for name, host in MOUNTS.items() if host == daemon.host}
        self.past.append(fault)
        print(clock(fault.began), fault.name)
        getattr(self, how)(daemon, self.rng.uniform(0.5, self.longest))
        print(clock(time.time()), "  undone")
        self.cluster.wait_until_whole()
        fault.ended = time.time() + (FENCED_SECONDS if kind == "store" else RECOVERY_SECONDS)

    def kill(self, daemon: Daemon, seconds: float) -> None:
        if daemon.kind == "mount":
            pid = daemon.pid
            os.kill(pid, signal.SIGKILL)
            until("the supervisor starts a daemon", lambda: daemon.pid != pid)
            return
        daemon.stop(signal.SIGTERM if daemon.kind == "store" else signal.SIGKILL)  # the S3 server does not survive a crash whole
        time.sleep(seconds)
        self.cluster.start_store() if daemon.kind == "store" else daemon.start()

    def freeze(self, daemon: Daemon, seconds: float) -> None:
        stop_for(daemon.pid, seconds)

    def suspend(self, mount: Daemon, seconds: float) -> None:
        """Its host sleeps."""
        assert mount.process
        mount.process.send_signal(signal.SIGSTOP)
        stop_for(mount.pid, seconds)
        mount.process.send_signal(signal.SIGCONT)

    def orphan(self, mount: Daemon, seconds: float) -> None:
        """Its supervisor dies, so the daemon saves what it has and ends."""
        assert mount.process
        mount.process.kill()
        mount.process.wait(60)
        subprocess.run(["fusermount3", "-uzq", mount.command[-1]])
        mount.start()

    def crash(self, mount: Daemon, seconds: float) -> None:
        """Its host dies, so neither process sees the other end."""
        assert mount.process
        mount.process.send_signal(signal.SIGSTOP)
        os.kill(mount.pid, signal.SIGKILL)
        self.orphan(mount, seconds)

    def slow(self, daemon: Daemon, seconds: float) -> None:
        pid = daemon.pid
        for _ in range(int(seconds * 4)):
            stop_for(pid, 0.2)
            time.sleep(0.05)

    def late(self, store: Daemon, seconds: float) -> None:
        """Some changes get an error, and happen within the fence. Their retries succeed before that."""
        for _ in range(int(seconds * 2) + 4):
            error = self.rng.choice(["--status 500", "--status 504", "--reset"])
            relay_for(0.2, f"--method PUT,POST,DELETE {error} --executes-after {self.rng.uniform(0.5, 2)}")
            time.sleep(0.3)

    def refuse(self, store: Daemon, seconds: float) -> None:
        relay_for(OUTAGE_SECONDS, f"--method PUT,POST,DELETE --status {self.rng.choice([403, 507])}")
        cv("sync", "retry")

    def cut(self, daemon: Daemon, seconds: float) -> None:
        wire("cut", daemon.host, "all")
        time.sleep(seconds)
        wire("heal")

    def restart(self, mount: Daemon, seconds: float) -> None:
        run("nsenter", "--target", str(mount.pid), "--mount", "--net", "cv", "mount", "restart", os.path.abspath(f"mnt/{mount.name}"))

    def transfer(self, journal: Daemon, seconds: float) -> None:
        """The leadership goes away, and comes straight back."""
        for node in [self.cluster.id_of("journal", host) for host in (journal.host % len(MASTERS) + 1, journal.host)]:
            cv("raft", "transfer", node)

    def drain(self, worker: Daemon, seconds: float) -> None:
        node = self.cluster.id_of("worker", worker.host)
        cv("node", "drain", node, "--wait", "90s")
        cv("node", "resume", node)

    def wipe(self, daemon: Daemon, seconds: float) -> None:
        """The host loses its disks, and the administrator follows the manual."""
        node = self.cluster.id_of("worker" if daemon.kind == "worker" else "journal", daemon.host)
        daemon.stop()
        if daemon.kind == "worker":
            self.cluster.format(daemon)
            daemon.start()
            until("the new worker is up", lambda: len(ask("fs", "df")[:-1]) > len(WORKERS))
            cv("node", "remove", node, "--wait", "90s")
        else:
            self.cluster.daemons[f"journal{daemon.host}"].stop()
            self.cluster.join(daemon.host)
            until("the node is replaced", lambda: [cv("raft", "replace", node, peer_of(daemon.host))])

    def restore(self, master: Daemon, seconds: float) -> None:
        """No file changes after the backup, but replicas move. So every file must survive the loss of all masters."""
        cluster, backup = self.cluster, os.path.abspath("backup")
        self.order("rest")
        cv("sync", "flush", "--timeout", "120s")
        for daemon in cluster.of_kind("mount", "gateway"):
            daemon.stop(signal.SIGTERM)
        cv("backup", backup, host=master.host)
        self.drain(cluster.daemons[f"worker{self.rng.choice(WORKERS)}"], 0)
        for daemon in cluster.of_kind("journal", "master"):
            daemon.stop()
            cluster.erase(daemon)
        cluster.incarnation += 1
        cv("restore", backup, "--incarnation", str(cluster.incarnation), "--self", peer_of(master.host), host=master.host)
        shutil.rmtree(backup)
        cluster.daemons[f"journal{master.host}"].start()
        master.start()
        for host in set(MASTERS) - {master.host}:
            cluster.join(host)
            until("the node is added", lambda: [cv("raft", "add", peer_of(host))])
        cv("sync", "resume")
        cluster.start_clients()
        for step in ("connect", "check_all", "run"):
            self.order(step)

    def spare_some(self) -> None:
        self.spared = {MASTERS[0], WORKERS[0], HERE}
