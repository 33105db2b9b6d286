"""The course of a run, and its verdict. It works in the current directory. Each finding is a line that begins with WRONG."""
from __future__ import annotations

import argparse
import multiprocessing
import random
import re
import sys
import threading
import time
import traceback
from multiprocessing.connection import Connection
from typing import Any, Callable

from . import faults
from .cluster import Cluster, ask, cv, until
from .history import Wrong, clock
from .load import Load
from .programs import Programs
from .ways import Event

GROWTH_SECONDS = 600  # a shorter run is still filling its caches at half time
GROWTH_SLACK = {"MiB": 32, "descriptors": 64}  # beyond a quarter


def serve(make: Callable[[], object], orders: Connection) -> None:
    load = make()
    while True:
        order = orders.recv()
        try:
            orders.send(getattr(load, order)() if hasattr(load, order) else None)
        except Exception:
            orders.send(Wrong(traceback.format_exc()))


def start(make: Callable[[], object]) -> tuple[multiprocessing.process.BaseProcess, Connection]:
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("fork").Process(target=serve, args=(make, theirs))
    process.start()
    theirs.close()
    return process, ours


class Campaign:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.rng = options, random.Random(options.seed)
        self.findings, self.longest_pause = 0, 0.0
        self.events: multiprocessing.SimpleQueue[Event | None] = multiprocessing.SimpleQueue()
        self.loads = [start(lambda: Load(options.seed, self.events.put)),
                      start(lambda: Programs(options.seed, self.events.put))]
        self.cluster = Cluster(block_mib=(64, 1, 2)[options.seed % 3])
        self.faults = faults.Faults(self.cluster, self.order, self.rng, longest=min(options.seconds / 12, 15))

    def order(self, what: str) -> Any:
        counts: dict[str, int] = {}
        for _, orders in self.loads:
            orders.send(what)
        for _, orders in self.loads:
            answer = orders.recv()
            if isinstance(answer, Wrong):
                raise answer
            counts.update(answer or {})
        return counts

    def find(self, text: str) -> None:
        self.findings += 1
        print("WRONG", text)

    def judge(self) -> None:
        said = set()  # one finding of a sort for each fault
        while event := self.events.get():
            seconds = event.ended - event.began
            excusing = [fault for fault in self.faults.past if fault.excuses(event)]
            if event.kind == "pause":
                seconds -= sum(min(fault.ended, event.ended) - max(fault.began, event.began) for fault in excusing)
                self.longest_pause = max(self.longest_pause, seconds)
            if seconds > self.options.pause if event.kind == "pause" else not excusing:
                sort = len(self.faults.past), re.sub(r"\d+", "", event.way + event.path + event.text.split("\n")[0])
                if sort in said:
                    continue
                said.add(sort)
                self.find(f"{clock(event.ended)} {event.kind} after {seconds:.1f} s, {event.way} {event.path}: {event.text}")

    def suffer(self, seconds: float, deck: list[str]) -> None:
        self.order("run")
        deadline = time.time() + seconds
        while time.time() < deadline:
            time.sleep(self.rng.uniform(1, 3))
            deck += [] if deck else self.rng.sample(self.options.faults, len(self.options.faults))
            if deck:
                self.faults.inject(deck.pop())
        self.order("rest")
        cv("sync", "flush", "--timeout", "120s")

    def usage(self) -> dict[str, dict[str, int]]:
        return {name: daemon.usage() for name, daemon in self.cluster.daemons.items() if daemon.kind not in ("store", "relay")}

    def suffer_and_watch_growth(self) -> None:
        """A process is watched in the second half, if it has had the quarter before that to warm up."""
        deck = sorted(self.rng.sample(self.options.faults, len(self.options.faults)), key=lambda name: name in faults.SPARE_NOBODY)
        self.suffer(self.options.seconds / 4, deck)
        self.faults.spare_some()
        cold = self.usage()
        self.suffer(self.options.seconds / 4, deck)
        before = self.usage()
        self.suffer(self.options.seconds / 2, deck)
        for name, now in self.usage().items():
            for unit, slack in GROWTH_SLACK.items() if now["pid"] == cold[name]["pid"] else ():
                report = self.find if now[unit] > before[name][unit] * 1.25 + slack else print
                report(f"{name} went from {cold[name][unit]} over {before[name][unit]} to {now[unit]} {unit}")

    def check_end(self) -> None:
        counts = self.order("check_all")
        print(", ".join(f"{n} {what}" for what, n in sorted(counts.items())))
        if counts.get("checkpoints seen", 0) < max(self.options.seconds // 60, 2):
            self.find("the bucket's checkpoint did not advance")
        if counts.get("flushes compared", 0) < max(self.options.seconds // 60, 1):
            self.find("too few flushes succeeded")
        cv("fsck", ":/plain")
        cv("fs", "rm", "-r", ":/plain")
        if ask("trash", "list", ":/"):
            cv("trash", "purge", ":/")
        until("the workers free all written data", lambda: not ask("fs", "df")[-1]["only_here"])

    def run(self) -> None:
        judge = threading.Thread(target=self.judge, daemon=True)
        judge.start()
        try:
            self.cluster.start_store()
            self.order("fill_store")
            self.cluster.start(self.options.directory)
            self.order("connect")
            self.suffer_and_watch_growth() if self.options.seconds >= GROWTH_SECONDS else self.suffer(self.options.seconds, [])
            self.check_end()
        except Wrong as wrong:
            self.find(f"{clock(time.time())} {wrong}")
            self.cluster.describe()
        finally:
            self.events.put(None)
            judge.join()
            for process, _ in self.loads:
                process.kill()
            self.cluster.stop()
        print(f"seed {self.options.seed}: {len(self.faults.past)} faults, {self.findings} findings, longest pause {self.longest_pause:.1f} s")


def main() -> int:
    parser = argparse.ArgumentParser(prog="campaign", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--pause", type=float, default=10, help="the seconds that a call may take")
    parser.add_argument("--faults", nargs="*", choices=faults.ALL, default=faults.ALL)
    parser.add_argument("--directory", action="store_true", help="write back to directories")
    campaign = Campaign(parser.parse_args())
    campaign.run()
    return min(campaign.findings, 1)


sys.exit(main())
