"""Draws a small value for each duration, size and count in the tables of options, parameters and bounds. A new row is included by itself."""
from __future__ import annotations

import os
import pathlib
import random
import re

MIB = 1 << 20
UNITS = {"": 1, "ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000,
         "KiB": 1 << 10, "MiB": MIB, "GiB": 1 << 30, "TiB": 1 << 40}
NUMBER = r"\d+(?:ms|[smhd]|[KMGT]iB)?"
SPREAD = 8  # a value is at most so many times the least one
# The unit in which a value is written, and the least value of a row whose 0 means "none" or "automatic".
TYPES = {"duration": ("ms", 100), "size": ("", MIB), "rate": ("", MIB), "space": ("", MIB), "u32": ("", 1), "u64": ("", 1)}
SECTIONS = {"master": "master/core/master_options.def", "journal": "journal/driver/journal_options.def",
            "worker": "worker/conf/worker_options.def", "client": "client/client_options.def", "fuse": "fuse/cvfs_options.def"}
NO_THRESHOLDS = re.compile(r"(^|_)port$|^feature_level_max$")

# The rows whose range is not the least that their table allows.
RANGES = {
    # These declare somebody dead, or fail a call. A busy machine would trip smaller ones.
    "master.session_timeout_ms": "20s 40s", "master.own_dir_ms": "10s 15s", "master.worker_down_ms": "8s 10s",
    "master.worker_out_ms": "1m 2m", "worker.disk_timeout_ms": "15s 20s", "journal.election_ms": "400ms 500ms",
    "fuse.deadline_ms": "20s 30s", "fuse.absence_ms": "40s 60s", "fence": "2s 4s",
    # The tables give these limits only in words, or they follow from other options.
    "journal.heartbeat_ms": "8ms 40ms", "worker.buffer_bytes": "16MiB 128MiB",
    "worker.state_bytes": "64MiB 128MiB", "fuse.memory_bytes": "32MiB 64MiB", "part_size": "5MiB 8MiB", "ttl": "1s 8s",
    # The cache, and the speed of the bucket: a full cache takes longer to upload than max_dirty_age.
    "worker.cache_bytes": "64MiB 72MiB", "worker.upload_rate": "48MiB 64MiB", "worker.fill_rate": "128MiB 256MiB",
    "max_dirty_age": "2s 3s",
    # Below the size of a part, no upload sends anything before the close.
    "writeback_early_bytes": "8MiB 16MiB",
}


def number(text: str) -> int:
    match = re.fullmatch(r"(\d+)(\D*)", text)
    assert match, text
    return int(match[1]) * UNITS[match[2]]


def stays_normal(name: str) -> bool:
    return bool(re.fullmatch(os.environ.get("NORMAL", ""), name))


def draw(seed: int, name: str, least: int, normal: int) -> int:
    """Each row has a generator of its own, so a new row changes no other value of a seed. Small values are the likelier ones."""
    most = min(normal, max(least, 1) * SPREAD)
    if name in RANGES:
        least, most = map(number, RANGES[name].split())
    return least + round((most - least) * random.Random(f"{seed} {name}").random() ** 2)


def options(root: pathlib.Path, seed: int) -> dict[str, dict[str, str]]:
    found: dict[str, dict[str, str]] = {}
    for section, path in SECTIONS.items():
        rows = re.findall(r"^OPT(?:_DYNAMIC)?\((\w+), (\w+), ([^,]*), ([^,]*),", (root / path).read_text(), re.M)
        for name, kind, default, lowest in rows:
            if kind not in TYPES or NO_THRESHOLDS.search(name) or stays_normal(f"{section}.{name}"):
                continue
            unit, instead_of_zero = TYPES[kind]
            least = number(lowest) or instead_of_zero
            normal = default != "auto" and number(default) or least * SPREAD
            found.setdefault(section, {})[name] = f"{draw(seed, f'{section}.{name}', min(least, normal), normal)}{unit}"
    return found


def parameters(root: pathlib.Path, seed: int, scheme: str) -> dict[str, str]:
    """This table has no types. A row counts if its default is a number, if its help has a range, or if RANGES has it."""
    found = {}
    rows = re.findall(r'^UFS_PARAM\((\w+), (\w+), +"([^"]*)", +\d, "(.*)"', (root / "src/ufs/ufs_params.def").read_text(), re.M)
    for owner, name, default, text in rows:
        limits = re.search(rf"\b({NUMBER}) to ({NUMBER})\b", text)
        normal = RANGES.get(name, "").partition(" ")[2] or (limits[2] if limits else default)
        if owner not in ("any", scheme) or not re.fullmatch(NUMBER, normal) or stays_normal(name):
            continue
        is_duration = normal[-1] in "smhd"
        least = number(limits[1]) if limits else 1000 if is_duration else MIB if normal.endswith("B") else 1
        found[name] = f"{draw(seed, name, least, number(normal))}{'ms' if is_duration else 'B' if normal.endswith('B') else ''}"
    return found


def bounds(root: pathlib.Path, seed: int) -> dict[str, int]:
    found = {}
    for name, normal, least in re.findall(r"^BOUND\((\w+), ([^,]+), (\d+),", (root / "src/base/bound.def").read_text(), re.M):
        if not stays_normal(name):
            found[name] = draw(seed, name, int(least), eval(normal, {"__builtins__": {}}))  # C and Python agree on shifts
    return found
