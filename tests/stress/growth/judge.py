"""The rules. A count of the large site may be twice that of the small one, or twenty times for each dimension that is a part of the job.

Some costs follow time or chance, and every rank has to start. So each count also gets an allowance.
"""
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from .activities import KNOWN_FAULTS, Activity
from .cluster import Size
from .meter import PERIODIC, Cost

KIB, MIB = 1 << 10, 1 << 20
TOLERANCE = 2
SWEEP_PAGES_PER_S = 32  # of all workers together
PREFETCH_PAGES_PER_S = 2048  # the same
FIRST_LOOKUPS = 8 * 6  # the 8 threads of a rank start together, and each walks the same path
PERIODIC_PER_S = 12  # of one worker or client


class Allowance(NamedTuple):
    fixed: int
    for_rank: int = 0
    for_periodic: int = 0  # for each periodic request to the leader
    for_page: int = 0  # and further for each page of a sweep
    for_prefetch: int = 0  # for each page of names that a worker prefetches by. These pages have a budget
    for_poll: int = 0  # and for each poll for uploads
    for_worker: int = 0  # a worker checks each key's rights, has a row in the map, and takes a part of a copy
    for_fetch: int = 0  # before the bucket, a worker queries the next ones in the block's order
    for_directory: int = 0  # of a data set, which has to be listed
    for_slow_second: int = 0  # of each rank. On a busy machine its 8 open files get handles, and slow reads go to a second worker


ALLOWANCES = {
    "the leader's requests": Allowance(40, 40, for_prefetch=1, for_worker=8, for_directory=5, for_slow_second=16),
    "resolving requests": Allowance(20, 25, for_directory=5, for_slow_second=16),
    "the leader's rows": Allowance(2500, 200, 4, 1100, 260),  # a page of the catalog or of rights may lie across two ranges of inodes
    "the leader's bytes": Allowance(50 * KIB, 15 * KIB, KIB, 16 * KIB, 5 * KIB, for_worker=30 * KIB),
    "the apply thread's requests": Allowance(20, 4, for_page=1, for_prefetch=1, for_poll=1, for_directory=4, for_slow_second=16),
    "a worker's requests": Allowance(20),
    "a worker's bytes": Allowance(20 * KIB, 2 * KIB),
    "all workers' requests": Allowance(20, for_worker=40, for_fetch=7, for_slow_second=10),
    "all workers' bytes": Allowance(30 * KIB, 10 * KIB, for_fetch=1500, for_slow_second=2 * KIB),
    "the bucket's requests": Allowance(8, for_worker=2, for_slow_second=2),
    "the bucket's bytes": Allowance(200 * KIB),
    "a client's memory": Allowance(12 * MIB),  # a short command may end before we see its peak
    "a client's descriptors": Allowance(50, 1),
}
# A lone rank soon has a catalog and needs no requests. Each of many ranks needs one for each sample.
FOR_A_LOOKUP = {"the leader's requests": 1, "resolving requests": 1, "the leader's rows": 10, "the leader's bytes": 700}
# On a busy machine a worker may count as slow. Its samples then come from the next worker, which copies them.
FOR_A_COPY = {"all workers' requests": 3, "all workers' bytes": 700}


def allowance(name: str, activity: Activity, size: Size, cost: Cost) -> int:
    row, operations, ranks = ALLOWANCES[name], cost.operations, size.ranks * activity.has_ranks
    return (row.fixed + row.for_rank * ranks + row.for_worker * size.workers + row.for_fetch * cost.counts["the bucket's requests"] +
            row.for_periodic * sum(operations[periodic] for periodic in PERIODIC) +
            row.for_page * operations["blocks_check"] + row.for_prefetch * operations["siblings"] + row.for_poll * operations["mirror_take"] +
            row.for_directory * size.directories * activity.has_ranks + int(row.for_slow_second * ranks * max(cost.seconds - 1, 0)))


def check_limits(activity: Activity, step: int, size: Size, samples: int, cost: Cost) -> Iterator[str]:
    """The allowances excuse periodic requests, so these have limits of their own. A worker may have been granted a page earlier."""
    limits = {name: most * samples + allowance(name, activity, size, cost) for name, most in activity.most[step].items()}
    if activity.is_by_path and "resolving requests" in limits:
        limits["resolving requests"] += size.ranks * (size.directories + FIRST_LOOKUPS)
    limits["pages of sweeps"] = SWEEP_PAGES_PER_S * (cost.seconds + 2)
    limits["pages for prefetching"] = PREFETCH_PAGES_PER_S * (cost.seconds + 1) + size.workers
    limits["periodic requests"] = PERIODIC_PER_S * (cost.seconds + 1) * (cost.members + size.ranks)
    counts = cost.counts | {"pages of sweeps": cost.operations["blocks_check"], "pages for prefetching": cost.operations["siblings"],
                            "periodic requests": sum(cost.operations[name] for name in PERIODIC)}
    for name, limit in limits.items():
        if counts[name] > limit:
            yield f"{name}: {counts[name]}, but at most {limit:.0f} are allowed"


def check_growth(activity: Activity, step: int, dimensions: Sequence[str], size: Size, samples: int, small: Cost, large: Cost) -> Iterator[str]:
    """size: of the large site."""
    known = {**KNOWN_FAULTS.get(activity.name, {}), **KNOWN_FAULTS.get(activity.step_names[step], {})}
    for name, count in large.counts.items():
        factor = TOLERANCE * 10 ** sum(name in [*activity.grows.get(dimension, ()), *known.get(dimension, ())] for dimension in dimensions)
        limit = factor * small.counts[name] + allowance(name, activity, size, large)
        if activity.is_by_path and "ranks" in dimensions:
            limit += FOR_A_LOOKUP.get(name, 0) * samples
        if activity.has_ranks and "workers" in dimensions:
            limit += FOR_A_COPY.get(name, 0) * samples
        if count > limit:
            yield f"{name}: from {small.counts[name]} to {count}, but at most {limit} are allowed"
