"""The ways to read a data set. A reader starts before its first epoch, and ends with its scope. Each epoch has another order, and each rank
reads its share of that."""
import mmap
import os
import random
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import IO, cast

from gateway_client import Client
from runner.host import BIN, Process, at_end, await_port, run, start, stop

from .cluster import KEYS, SAMPLE_BYTES, SHARD_BYTES, SHARDS, TOOLS, name_for, sample_content, sample_path
from .meter import Meter

Epoch = Callable[[int], None]  # of a seed


def by_all_ranks(meter: Meter, work: Callable[[int], None]) -> None:
    with ThreadPoolExecutor(meter.site.size.ranks) as pool:
        list(pool.map(work, range(meter.site.size.ranks)))


def epoch_of(meter: Meter, clients: list[Process], read: Callable[[int, str], bytes]) -> Epoch:
    site = meter.site

    def epoch(seed: int) -> None:
        def work(rank: int) -> None:
            for number in order[rank::site.size.ranks]:
                if read(rank, sample_path(number, site.size.directories)) != sample_content(number).encode():
                    raise OSError(f"sample {number} has wrong bytes")

        order = random.Random(seed).sample(range(site.samples), site.samples)
        meter.clients += clients
        by_all_ranks(meter, work)
    return epoch


def mount_for_each_rank(meter: Meter, key: str, top: str = ":/team") -> list[Process]:
    daemons = []
    for rank in range(meter.site.size.ranks):
        (point := Path(f"mount{rank}").resolve()).mkdir(exist_ok=True)
        daemons.append(start(f"{point.name}.log", *meter.site.client(key), BIN / "cv-fuse", "-s", "fuse.http_port=0", top, point,
                             ready=": ready"))
        at_end(run, "fusermount3", "-uz", point)
    return daemons


def mount(meter: Meter, key: str) -> Epoch:
    return epoch_of(meter, mount_for_each_rank(meter, key),
                    lambda rank, path: Path(f"mount{rank}/b/{name_for('mount', key)}/{path}").read_bytes())


def model(meter: Meter, key: str) -> Epoch:
    """Each rank lists the model's directory, and maps all its files."""
    daemons = mount_for_each_rank(meter, key)

    def work(rank: int) -> None:
        shards = sorted(Path(f"mount{rank}/b/{name_for('model', key)}").iterdir())
        for shard in shards:
            with shard.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as pages:
                if len(shards) != SHARDS or len(pages[::mmap.PAGESIZE]) != SHARD_BYTES // mmap.PAGESIZE:
                    raise OSError(f"{shard} is not whole")

    def epoch(seed: int) -> None:
        meter.clients += daemons
        by_all_ranks(meter, work)
    return epoch


def gateway(meter: Meter, key: str) -> Epoch:
    """All ranks use one gateway. An S3 client has no cluster key, so the full key is one for all files."""
    site, port = meter.site, next(meter.site.ports)
    config = site.write_config(name_for("gateway", key), gateway={"listen": f"127.0.0.1:{port}", "http_port": 0, "root": "/team", "threads": 2,
                                                                  "idle_ms": "1h"})
    daemon = start("gateway.log", BIN / "cv-gateway", "-c", config)
    secret = site.cv(key, "auth", "add", "all").strip() if key == "full key" else Path(KEYS[key]).read_text().split()[-1]
    await_port(port)
    signers = [Client(secret, f"http://127.0.0.1:{port}") for _ in range(site.size.ranks)]
    connections = [signer.connect() for signer in signers]

    def get(rank: int, path: str) -> bytes:
        target, headers = signers[rank].head("GET", f"/b/{name_for('gateway', key)}/{path}", {}, {})
        connections[rank].request("GET", target, headers=headers)
        return connections[rank].getresponse().read()
    return epoch_of(meter, [daemon], get)


def library(meter: Meter, key: str) -> Epoch:
    """Each rank and epoch has a new process, which reads by path. The SDKs for Java and Rust make the same calls."""
    site = meter.site
    return lambda seed: meter.run(*(
        (*site.client(key), f"FILE_BYTES={SAMPLE_BYTES}", f"RANKS={site.size.ranks}", f"RANK={rank}", TOOLS / "cv-epoch", "read",
         f":/team/b/{name_for('library', key)}", site.samples, site.size.directories, seed) for rank in range(site.size.ranks)))


def _torch(meter: Meter, key: str, source: str) -> Epoch:
    site = meter.site
    command = *site.client(key), os.environ["TORCH_PYTHON"], "-B", Path(__file__).with_name("sampler.py"), source, site.endpoint, site.size.ranks
    job = subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=sys.stderr, bufsize=0)
    orders, results = cast(IO[bytes], job.stdin), cast(IO[bytes], job.stdout)
    at_end(stop, job)
    at_end(job.communicate)
    results.readline()

    def epoch(seed: int) -> None:
        meter.clients.append(job)
        orders.write(b"%d\n" % seed)
        if (result := results.readline()) != b"%d\n" % site.samples:
            raise OSError(f"the ranks have read {result!r} of {site.samples} samples")
    return epoch


def sampler(meter: Meter, key: str) -> Epoch:
    return _torch(meter, key, f"/team/b/{name_for('sampler', key)}")


def url_sampler(meter: Meter, key: str) -> Epoch:
    return _torch(meter, key, f"s3://data/{name_for('URL sampler', key)}")
