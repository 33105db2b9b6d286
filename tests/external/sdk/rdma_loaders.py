"""rdma_loaders.py PATH COPY METRICS: forked loaders read a file, before and after their parent has used RDMA.

COPY is a local copy of the file, and METRICS is the URL of the worker's metrics.
"""
import multiprocessing
import pathlib
import sys
import time
import urllib.request

import curvine

path, copy, metrics = sys.argv[1:]
content = pathlib.Path(copy).read_bytes()


def sent_by_rdma():
    with urllib.request.urlopen(metrics) as page:
        return sum(int(line.split()[-1]) for line in page if line.startswith(b"curvine_rpc_rdma_bytes_out_total"))


def read():
    with curvine.open(path, "rb") as file:
        assert file.read() == content, "wrong bytes"


def read_by_rdma():
    """A connection uses TCP until it has joined."""
    before, deadline = sent_by_rdma(), time.monotonic() + 120
    while sent_by_rdma() - before < len(content):
        assert time.monotonic() < deadline, "no RDMA"
        read()


def in_loaders(work, meanwhile=lambda: None):
    loaders = [multiprocessing.get_context("fork").Process(target=work) for _ in range(2)]
    for loader in loaders:
        loader.start()
    meanwhile()
    for loader in loaders:
        loader.join()
        assert loader.exitcode == 0


curvine.open(path, "rb").close()
in_loaders(read_by_rdma)
read_by_rdma()
in_loaders(read, meanwhile=read_by_rdma)
read_by_rdma()
