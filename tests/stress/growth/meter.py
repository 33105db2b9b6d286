"""What an activity costs. The names of the counts are those of the judge's table."""
import contextlib
import os
import re
import threading
import time
import urllib.request
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from runner.host import Process, start

from .cluster import Site

# The number of these requests follows the time that an activity takes.
PERIODIC = {"session_renew", "worker_heartbeat", "check_in", "sessions_check", "blocks_check", "ping", "leader", "usage_report", "mirror_take",
            "job_list"}
# With these, a reader finds and opens a file.
RESOLVING = {"lookup", "walk", "getattr", "getxattr", "readdir", "layout", "open", "close", "object", "object_describe", "catalog_page",
             "catalog_renew"}
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass
class Cost:
    counts: dict[str, int] = field(default_factory=dict)
    operations: Counter[str] = field(default_factory=Counter)  # at the leader
    seconds: float = 0
    members: int = 0  # workers and clients, which send periodic requests


def scrape(port: int) -> Counter[str]:
    with DIRECT.open(f"http://127.0.0.1:{port}/metrics", timeout=120) as response:
        return Counter({name: int(value) for name, value in re.findall(r"^curvine_(\S+) (\d+)$", response.read().decode(), re.M)})


def operations(metrics: Counter[str]) -> Counter[str]:
    return Counter({found[1]: count for name, count in metrics.items() if (found := re.fullmatch(r'\w+_op_seconds_count{op="(\w+)"}', name))})


def requests(metrics: Counter[str]) -> int:
    return sum(count for name, count in operations(metrics).items() if name not in PERIODIC)


def traffic(metrics: Counter[str]) -> int:
    return metrics["rpc_bytes_in_total"] + metrics["rpc_bytes_out_total"]


def family(pid: int) -> Iterator[int]:
    yield pid
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        yield from family(int(child))


class Meter:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.clients: list[Process] = []  # the activity adds those that work for it
        self._peaks: Counter[str] = Counter()

    def run(self, *commands: Sequence[object]) -> None:
        """Runs them together, as clients."""
        children = [start(f"command-{n}.log", *command) for n, command in enumerate(commands)]
        self.clients += children
        for n, child in enumerate(children):
            if child.wait():
                raise OSError(f"{commands[n]}: status {child.returncode}: {Path(f'command-{n}.log').read_text()[-2000:]}")

    def _sample_clients(self) -> None:
        for client in [client for client in self.clients if client.returncode is None]:
            with contextlib.suppress(OSError, IndexError):  # it has ended
                for pid in family(client.pid):
                    kib = int(re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0])
                    self._peaks |= Counter({"a client's memory": kib << 10, "a client's descriptors": len(os.listdir(f"/proc/{pid}/fd"))})

    def _watch(self, ended: threading.Event) -> None:
        began = time.monotonic()
        while not ended.wait(0.02 + min(time.monotonic() - began, 5) / 5):
            self._sample_clients()

    @contextlib.contextmanager
    def measure(self) -> Iterator[Cost]:
        """The cost is complete after the block. The leader is the master that leads then."""
        site, cost, ended = self.site, Cost(), threading.Event()
        began, log_bytes = time.monotonic(), Path("bucket.log").stat().st_size
        before = {port: scrape(port) for port in site.master_ports + site.worker_ports}
        self.clients, self._peaks = [], Counter()
        (watcher := threading.Thread(target=self._watch, args=(ended,), daemon=True)).start()
        try:
            yield cost
        finally:
            ended.set()
            watcher.join()
        self._sample_clients()
        leading = site.leader()
        leader, *workers = (scrape(port) - before[port] for port in [site.master_ports[leading], *site.worker_ports])
        bucket = re.findall(r"^[A-Z]+ (\d+) ", Path("bucket.log").read_bytes()[log_bytes:].decode(), re.M)
        cost.seconds, cost.operations = time.monotonic() - began, operations(leader)
        cost.members = len(workers) + site.simulated_workers + site.simulated_mounts + len(self.clients) + 1
        cost.counts = {
            "the leader's requests": requests(leader),
            "resolving requests": sum(cost.operations[name] for name in RESOLVING),
            "the leader's rows": leader["master_rows_read_total"],
            "the leader's bytes": traffic(leader),
            "the apply thread's requests": leader["master_executed_total"] + leader["master_installs_total"],
            "a worker's requests": max(map(requests, workers)),
            "a worker's bytes": max(map(traffic, workers)),
            "all workers' requests": sum(map(requests, workers)),
            "all workers' bytes": sum(map(traffic, workers)),
            "the bucket's requests": len(bucket),
            "the bucket's bytes": sum(map(int, bucket)),
            "a client's memory": self._peaks["a client's memory"],
            "a client's descriptors": self._peaks["a client's descriptors"]}
