"""The table of activities. A site runs them in this order."""
import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from runner.host import BIN, scopes, until

from . import readers
from .cluster import KEYS, Site, name_for
from .meter import Cost, Meter, operations, scrape

SIMULATED_WORKERS = 20  # for each real one
Steps = Callable[[Meter, str], Iterator[Cost]]  # with a key

LEADER = "the leader's requests", "resolving requests", "the leader's rows", "the leader's bytes"
APPLY = "the apply thread's requests",
A_WORKER = "a worker's requests", "a worker's bytes"
ALL_WORKERS = "all workers' requests", "all workers' bytes"
BUCKET = "the bucket's requests", "the bucket's bytes"


class Activity(NamedTuple):
    name: str
    steps: Steps  # yields the cost of each step
    step_names: Sequence[str] = ("",)
    grows: Mapping[str, Sequence[str]] = {}  # for each dimension that is a part of the job, the counts that may grow with it
    most: Sequence[Mapping[str, float]] = ({},)  # for each step, counts for a sample. The judge adds those of starting the ranks
    keys: Sequence[str] = tuple(KEYS)
    is_quick: bool = False
    has_ranks: bool = False
    is_by_path: bool = False  # each rank looks each directory up once, and each sample that its catalog lacks


def command(*words: str, then: Callable[[Site], None] = lambda site: None) -> Steps:
    """In the words, TREE is a small tree of the bucket, COPY one of the cluster's own, and LOCAL one on the local disk."""
    def steps(meter: Meter, key: str) -> Iterator[Cost]:
        places = {"TREE": f":/team/b/{name_for('tree', key)}", "COPY": f":/team/own/{name_for('copy', key)}", "LOCAL": name_for("local", key)}
        typed = " ".join(words)
        for word, place in places.items():
            typed = typed.replace(word, place)
        with meter.measure() as cost:
            meter.run((*meter.site.client(key), BIN / "cv", "--timeout", "300s", *typed.split()))
        then(meter.site)
        yield cost
    return steps


@contextlib.contextmanager
def own_processes() -> Iterator[None]:
    """The processes that start in this block end with it."""
    with contextlib.ExitStack() as stack:
        scopes.append(stack)
        stack.callback(scopes.pop)
        yield


def epochs(reader: Callable[[Meter, str], readers.Epoch]) -> Steps:
    def steps(meter: Meter, key: str) -> Iterator[Cost]:
        with own_processes():
            epoch = reader(meter, key)
            for seed in 1, 2:
                with meter.measure() as cost:
                    epoch(seed)
                yield cost
    return steps


def await_heartbeats(site: Site, count: int) -> None:
    def beats() -> int:
        return operations(scrape(site.master_ports[leader]))["worker_heartbeat"]

    leader = site.leader()
    end = beats() + count * (site.size.workers + site.simulated_workers)
    until(lambda: beats() >= end, pause=0.2)


def idle(meter: Meter, key: str) -> Iterator[Cost]:
    site = meter.site
    site.simulate_workers(SIMULATED_WORKERS * site.size.workers)
    await_heartbeats(site, 2)
    with meter.measure() as cost:
        await_heartbeats(site, 4)
    yield cost


def failover(meter: Meter, key: str) -> Iterator[Cost]:
    site = meter.site
    if not site.simulated_workers:
        site.simulate_workers(SIMULATED_WORKERS * site.size.workers)
    logs = {log: log.stat().st_size for log in Path().glob("crowd-*.log")}
    with meter.measure() as cost:
        for daemon in site.nodes[site.leader()]:
            daemon.kill()
        until(lambda: all("back" in log.read_text()[size:] for log, size in logs.items()), pause=0.1)
        await_heartbeats(site, 3)
    yield cost


def reading(name: str, reader: Callable[[Meter, str], readers.Epoch], first: float, later: float,
            is_by_path: bool = False, is_quick: bool = False, heads: int = 0) -> Activity:
    """first, later: the resolving requests for a sample in these epochs. heads: the bucket's requests for one in a later epoch."""
    most = [{"resolving requests": first}, {"resolving requests": later, "the apply thread's requests": 0, "the bucket's requests": heads}]
    return Activity(name, epochs(reader), ("first epoch", "later epoch"), CONNECTS, most, is_quick=is_quick, has_ranks=True,
                    is_by_path=is_by_path)


# A rank or a command connects to each worker that it needs.
CONNECTS = {"workers": ["a client's descriptors"]}
EACH_READS_ALL = CONNECTS | {"ranks": [*LEADER, *A_WORKER, *ALL_WORKERS]}
# Any worker may have a copy of a block, so these commands send each worker the names that the leader knows.
ON_THE_CACHE = {"files": [*LEADER, *A_WORKER, *ALL_WORKERS], "workers": [*ALL_WORKERS, "a client's descriptors"]}

# These counts grow although they should not. The judge accepts tenfold growth, and no more. The key is an activity or a step.
KNOWN_FAULTS: dict[str, Mapping[str, Sequence[str]]] = {
    # Until the leader has listed a directory, its samples cost requests of their own.
    "URL sampler": {"directories": LEADER},
}

ACTIVITIES = [
    Activity("fs du --cached", command("fs du --cached :/team/b"), grows=ON_THE_CACHE, is_quick=True),
    Activity("unpin", command("unpin -r :/team/b"), grows=ON_THE_CACHE),
    Activity("fsck", command("fsck :/team/b"), grows=ON_THE_CACHE, keys=["full key"]),
    Activity("free", command("free -r :/team/b", then=Site.fill_cache), grows=ON_THE_CACHE),

    Activity("fs ls -R", command("fs ls -R TREE")),
    Activity("fs find", command("fs find TREE")),
    Activity("fs du", command("fs du TREE")),
    Activity("load", command("load -r TREE"), grows=CONNECTS),
    Activity("load --check", command("load -r --check --require-all TREE"), grows=CONNECTS),
    Activity("why", command("why TREE"), grows=CONNECTS),
    Activity("verify", command("verify -r TREE"), grows=CONNECTS),
    Activity("pin", command("pin -r TREE"), grows=CONNECTS),
    Activity("diff", command("diff TREE")),
    Activity("refresh", command("refresh TREE")),
    Activity("fs get", command("fs get -r TREE LOCAL"), grows=CONNECTS),
    Activity("fs put", command("fs put -r LOCAL COPY-put"), grows=CONNECTS),
    Activity("fs cp", command("fs cp -r TREE COPY"), grows=CONNECTS),
    Activity("copy", command("copy TREE COPY-job"), grows=CONNECTS),
    Activity("fs chmod", command("fs chmod -R 750 COPY")),
    Activity("fs chown", command("fs chown -R 7:7 COPY")),
    Activity("fs rm", command("fs rm -r COPY COPY-put COPY-job")),

    reading("mount", readers.mount, 1, 1, is_by_path=True),
    # The first read of an object also makes the leader fetch and store its headers.
    reading("gateway", readers.gateway, 4.2, 1, is_by_path=True),
    reading("library", readers.library, 1, 1, is_by_path=True, is_quick=True),
    reading("sampler", readers.sampler, 0.01, 0.01),
    # The connector lists the bucket, and checks each object there. The leader lists a directory only after some reads in it.
    reading("URL sampler", readers.url_sampler, 3, 0.01, heads=1),
    Activity("a model", epochs(readers.model), ("first start", "later start"), EACH_READS_ALL, [{}, {}], has_ranks=True),

    Activity("idling", idle, keys=["full key"], is_quick=True),
    Activity("a failover", failover, grows={"workers": [*LEADER, *APPLY], "clients": [*LEADER, *APPLY]}, keys=["full key"]),
]
