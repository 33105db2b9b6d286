"""The rounds of figures-token, in its directory: first_token.py ROUNDS MODEL_DIRECTORY COMMAND_FOR_THE_FIRST_HOST...

The times leave out the start of Python and the import of transformers, which are the same for all rows.
"""
import contextlib
import gc
import io
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path
from typing import Callable, Iterator

import torch
from huggingface_hub.cli.hf import app as hf
from transformers import AutoModelForCausalLM, AutoTokenizer

rounds, original, on_first = int(sys.argv[1]), sys.argv[2], sys.argv[3:]
results: dict[str, list[tuple[float, int]]] = defaultdict(list)


def run(*command: str) -> None:
    ended = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    if ended.returncode:
        sys.exit(ended.stderr)


def first_token(name: str, cache: str | None = None) -> None:
    tokenizer = AutoTokenizer.from_pretrained(name, cache_dir=cache, local_files_only=True)
    model = AutoModelForCausalLM.from_pretrained(name, cache_dir=cache, local_files_only=True)
    with torch.no_grad():
        scores = model(**tokenizer("The capital of France is", return_tensors="pt")).logits
    assert tokenizer.decode(scores[0, -1].argmax()) == " Paris"


def download_and_load() -> None:
    with contextlib.redirect_stdout(io.StringIO()):
        hf(["download", "org/model", "--cache-dir", "downloads"], standalone_mode=False)
    first_token("org/model", "downloads")


def sent() -> int:
    return sum(int(line.split()[3]) for line in Path("hub.log").read_text().splitlines() if line.startswith("sent "))


def measure(row: str, work: Callable[[], None]) -> None:
    before, began = sent(), time.monotonic()
    work()
    results[row].append((time.monotonic() - began, sent() - before))
    gc.collect()  # the model has its file mapped


def measure_on_new_mount(row: str) -> None:
    run("cv", "mount", ":/hub", "mount")
    measure(row, lambda: first_token("org/model", "mount"))
    run("cv", "umount", "mount")


@contextlib.contextmanager
def empty_cluster() -> Iterator[None]:
    run("cv", "mount", "hf://", ":/hub", "--param", "endpoint=" + os.environ["HF_ENDPOINT"])
    yield
    run("cv", "umount", "--yes", ":/hub")


os.mkdir("mount")
first_token(original)
for _ in range(rounds):
    measure("hf download, then load", download_and_load)
    measure("load that download again", lambda: first_token("org/model", "downloads"))
    shutil.rmtree("downloads")
    with empty_cluster():
        measure_on_new_mount("mount, no host has read it")
    with empty_cluster():
        run(*on_first, "cv", "fs", "get", "-r", f":/hub/models--org--model/snapshots/{Path(original).name}", "copy")
        shutil.rmtree("copy")
        measure_on_new_mount("mount, the first host has read it")
        measure_on_new_mount("mount, this host has read it")
print(f"seconds until the first token, median of {rounds}")
for row, values in results.items():
    seconds, sizes = zip(*values)
    print(f"{row:36}{statistics.median(seconds):6.2f} ({min(seconds):.2f} to {max(seconds):.2f})"
          f"{max(sizes) / 2**20:6.0f} MiB from the Hub")
