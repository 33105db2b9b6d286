# SPDX-License-Identifier: Apache-2.0
"""Loaders that are made for GPUs, here with the host's memory."""
import os

import pytest
import torch
from safetensors.torch import save_file

TENSORS = {"a": torch.arange(2 << 20, dtype=torch.float32), "b": torch.arange(1001)}


@pytest.fixture
def store(cluster, home, tmp_path):
    (tmp_path / "store").mkdir()
    save_file(TENSORS, tmp_path / "store/model.safetensors")
    (tmp_path / "store/large").write_bytes(os.urandom(66 << 20))
    cluster.cv("mount", f"file://{tmp_path}/store", f":{home}/s")
    return f"{home}/s"


NIXL = """
import pathlib, sys, curvine, numpy
from nixl_cu12._api import nixl_agent, nixl_agent_config
agent = nixl_agent("reader", nixl_agent_config(backends=["POSIX"]))
with curvine.open(sys.argv[1], "rb", buffering=0) as file:
    memory = numpy.zeros(file.size + 4096, numpy.uint8)
    memory = memory[-memory.ctypes.data % 4096:][:file.size]
    here = agent.register_memory([(memory.ctypes.data + e.offset, e.length, 0, "") for e in file.extents()], "DRAM")
    there = agent.register_memory([(e.fd_offset, e.length, e.fd, "") for e in file.extents()], "FILE")
    transfer = agent.initialize_xfer("READ", here.trim(), there.trim(), "reader")
    state = agent.transfer(transfer)
    while state == "PROC":
        state = agent.check_xfer_state(transfer)
    agent.release_xfer_handle(transfer)
assert state == "DONE" and memory.tobytes() == pathlib.Path(sys.argv[2]).read_bytes()
"""


def test_nixl_reads_the_extents(store, tmp_path, python):
    """In a process of its own: NIXL's wheel crashes when it is loaded after conda-forge's PyTorch."""
    done = python(NIXL, f"{store}/large", tmp_path / "store/large")
    assert done.returncode == 0, done.stderr


def test_fastsafetensors_on_a_mount(store, mounted):
    from fastsafetensors import fastsafe_open
    with fastsafe_open(filenames=[str(mounted(store) / "model.safetensors")], nogds=True, device="cpu") as model:
        assert all(torch.equal(model.get_tensor(name), tensor) for name, tensor in TENSORS.items())


def test_the_runai_streamer_on_a_mount(store, mounted):
    from runai_model_streamer import SafetensorsStreamer
    with SafetensorsStreamer() as streamer:
        streamer.stream_file(str(mounted(store) / "model.safetensors"))
        assert {name for name, tensor in streamer.get_tensors() if torch.equal(tensor, TENSORS[name])} == set(TENSORS)
