"""python3 -m thresholds draw|write: see tests/system/writeback/thresholds.bats, which prepares the working directory."""
from __future__ import annotations

import argparse
import concurrent.futures
import os
import pathlib
import random
import sys
import time
import traceback
from collections.abc import Callable

from . import tables
from .scenes import SCENES
from .twin import Site, Wrong
from .writers import KINDS, Writer, outgrowing


def site_of(args: argparse.Namespace) -> Site:
    cache_bytes = int(tables.options(args.tables, args.seed)["worker"]["cache_bytes"])
    age_ms = tables.number(tables.parameters(args.tables, args.seed, args.scheme)["max_dirty_age"])
    return Site(args.mode, cache_bytes, age_ms / 1000, args.store, args.metrics_port)


def usual_size(site: Site, rng: random.Random) -> int:
    """Together the files are several times as large as the cache. Scratch space has no bucket, so there they must fit."""
    return int(site.cache_bytes * rng.uniform(0.1, 0.3)) // (1 if site.store else 16)


def draw(args: argparse.Namespace) -> None:
    """Writes the thresholds into the files options.yaml, parameters and bounds, and the first files into the reference."""
    with open("options.yaml", "w") as out:
        for section, values in tables.options(args.tables, args.seed).items():
            print(f"{section}:", *(f"  {name}: {value}" for name, value in values.items()), sep="\n", file=out)
    parameters = tables.parameters(args.tables, args.seed, args.scheme)
    pathlib.Path("parameters").write_text("".join(f"--param={name}={value}\n" for name, value in parameters.items()))
    pathlib.Path("bounds").write_text(",".join(f"{name}={value}" for name, value in tables.bounds(args.tables, args.seed).items()))
    site, rng = site_of(args), random.Random(args.seed)
    for kind in KINDS:
        (site.disk / kind.__name__).mkdir(parents=True)
        (site.disk / kind.__name__ / "old").write_bytes(rng.randbytes(usual_size(site, rng)))


def take_turns(args: argparse.Namespace, site: Site, kind: Callable[[Writer], None]) -> None:
    writer = Writer(site, kind.__name__, random.Random(f"{args.seed} {kind.__name__}"))
    for turn in range(args.turns):
        outgrows_cache = site.store and turn and kind is KINDS[(args.seed + turn) % len(KINDS)]
        writer.size = site.cache_bytes * 5 // 4 if outgrows_cache else usual_size(site, writer.rng)
        began = time.monotonic()
        next((only for only in KINDS if only.__name__ == os.environ.get("ONLY")), kind)(writer)
        print(f"{kind.__name__}: {writer.size} bytes in {time.monotonic() - began:.1f} s")


def write(args: argparse.Namespace) -> None:
    site = site_of(args)
    pool = concurrent.futures.ThreadPoolExecutor(len(KINDS))
    for done in concurrent.futures.as_completed([pool.submit(take_turns, args, site, kind) for kind in KINDS]):
        done.result()
    if site.store:
        outgrowing(Writer(site, "overwriting", random.Random(args.seed), site.cache_bytes * 9 // 8))
    site.compare_all()
    if args.scenes and site.store:
        for scene in SCENES:
            print(scene.__name__)
            site.both(os.mkdir, scene.__name__)
            scene(Writer(site, scene.__name__, random.Random(args.seed)))
        site.compare_all()


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("command", choices=("draw", "write"))
    parser.add_argument("--tables", type=pathlib.Path, required=True, help="the sources of the programs")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--mode", choices=("rw", "fs", "scratch"), required=True)
    parser.add_argument("--scheme", default="", help="of the bucket")
    parser.add_argument("--store", type=pathlib.Path, help="the directory that has the bucket's objects")
    parser.add_argument("--metrics-port", type=int, default=0, help="of the master")
    parser.add_argument("--turns", type=int, default=1)
    parser.add_argument("--scenes", action="store_true")
    args = parser.parse_args()
    try:
        (draw if args.command == "draw" else write)(args)
    except Exception as error:
        traceback.print_exc()
        print(f"WRONG: {error}" if isinstance(error, Wrong) else f"failed: {error}", file=sys.stderr, flush=True)
        os._exit(1)  # other writers may hang


main()
