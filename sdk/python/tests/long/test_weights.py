# SPDX-License-Identifier: Apache-2.0
"""Our loader of safetensors, and the data of distributed checkpoints, against their makers' code. Also on a GPU, if there is one."""
import dataclasses
import functools
import json
import random
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace as Namespace

import pytest
import safetensors.torch
import torch
import torch.distributed.checkpoint as dcp

import curvine
import curvine.safetensors
import curvine.vllm
from curvine import _tensors
from curvine.checkpoint import Reader, Writer

pytestmark = pytest.mark.filterwarnings("ignore:.*(existing checkpoint|single process)")
on_each_device = pytest.mark.parametrize("device", ["cpu", "cuda"][:1 + torch.cuda.is_available()])
ROOT = Path(__file__).resolve().parents[4]
DTYPES = [torch.bfloat16, torch.float32, torch.int64, torch.uint8, torch.float8_e4m3fn, torch.float64]


@pytest.fixture(params=["usual pieces", "small pieces"])
def pieces(request, monkeypatch):
    if request.param == "small pieces":
        monkeypatch.setattr(_tensors, "PIECE", 4096)
        monkeypatch.setattr(_tensors, "GAP", 512)
        monkeypatch.setattr(_tensors, "thread_count", lambda *_: 3)


def weights(seed=1):
    dice = random.Random(seed)
    torch.manual_seed(seed)
    shapes = [(), (0,), (3, 0, 2), (1,), (1, 1, 7), (700, 300), (2, 50_000)] + [
        tuple(dice.randint(1, 40) for _ in range(dice.randint(1, 3))) for _ in range(30)]
    return {f"layers.{n}.wéight": (torch.rand(shape) * 100).to(dice.choice(DTYPES)) for n, shape in enumerate(shapes)} | {"mask": torch.rand(9) > 0.5}


def assert_equal(ours, theirs):
    assert ours.keys() == theirs.keys()
    for name in ours:
        assert (ours[name].dtype, ours[name].shape) == (theirs[name].dtype, theirs[name].shape), name
        assert torch.equal(ours[name].cpu().double(), theirs[name].cpu().double()), name


@on_each_device
def test_any_slice_is_that_of_the_saved_tensor(home, cvfs, pieces, device):
    saved, dice, chosen = weights(), random.Random(2), {}
    cvfs.pipe(f"{home}/w.safetensors", safetensors.torch.save(saved))
    assert_equal(curvine.safetensors.load(f"cv:/{home}/w.safetensors", device), saved)

    def select(name, shape):
        index = tuple(dice.choice([slice(None), slice(n // 2, None), slice(None, n // 3 + 1), slice(1, None, 3), *[n - 1] * (n > 0)]) for n in shape)
        return chosen.setdefault(name, index) if dice.random() < 0.9 else None

    for _ in range(4):
        chosen.clear()
        loaded = curvine.safetensors.load(f"{home}/w.safetensors", device, select=select)
        assert_equal(loaded, {name: saved[name][index] for name, index in chosen.items()})
        assert {tensor.device.type for tensor in loaded.values()} == {device}


@on_each_device
def test_a_model_is_filled_in_place_or_not_at_all(home, cvfs, device):
    def model():
        layers = torch.nn.Sequential(torch.nn.Linear(50, 50), torch.nn.Linear(50, 50)).to(device)
        layers[1].weight = layers[0].weight
        return layers

    saved, ours = model().bfloat16().state_dict(), model()
    before = {name: tensor.clone() for name, tensor in ours.state_dict().items()}
    del saved["1.weight"]
    for error, tensors in (KeyError, {"0.weight": saved["0.weight"]}), (ValueError, saved | {"1.bias": torch.ones(3)}):
        cvfs.pipe(f"{home}/w.safetensors", safetensors.torch.save(tensors))
        with pytest.raises(error, match="bias"):
            curvine.safetensors.load_into(ours.state_dict(), home)
        assert_equal(ours.state_dict(), before)
    cvfs.pipe(f"{home}/w.safetensors", safetensors.torch.save(saved))
    curvine.safetensors.load_into(dict(ours.named_parameters()), home)
    assert_equal(ours.state_dict(), {name: tensor.float() for name, tensor in (saved | {"1.weight": saved["0.weight"]}).items()})


def test_the_guide_loads_half_of_each_matrix(home, cvfs):
    cvfs.pipe(f"{home}/model.safetensors", safetensors.torch.save({"matrix": torch.eye(4), "bias": torch.ones(4)}))
    text = subprocess.check_output([ROOT / "tests/support/manual-part", "weights-python"], text=True)
    code = text.split("```python")[1].split("```")[0].replace("cv://rl/step-3", home)
    exec(code if torch.cuda.is_available() else code.replace("cuda", "cpu"), names := {})
    assert_equal(names["weights"], {"matrix": torch.eye(4)[:2], "bias": torch.ones(4)})


def test_the_format_of_vllm_replaces_only_the_source_of_weights(home, cvfs, monkeypatch):
    """With stand-ins for the modules of vLLM 0.36 that we use."""
    class Default:
        local_expert_ids, counter_before_loading_weights = None, 0.0

        def __init__(self, load_config):
            assert load_config.load_format == "auto"

        def get_all_weights(self, model_config, model):
            yield "from vLLM", None

    loaders = {}
    for name, module in {
        "vllm.model_executor.model_loader": Namespace(register_model_loader=lambda name: functools.partial(loaders.setdefault, name)),
        "vllm.model_executor.model_loader.default_loader": Namespace(DefaultModelLoader=Default),
        "vllm.model_executor.model_loader.ep_weight_filter": Namespace(should_skip_weight=lambda name, ours: ours and name not in ours),
        "vllm.platforms": Namespace(current_platform=Namespace(is_cuda_alike=torch.cuda.is_available)),
    }.items():
        monkeypatch.setitem(sys.modules, name, module)
    curvine.vllm.register()
    loader = loaders["curvine"](dataclasses.make_dataclass("LoadConfig", ["load_format"])("curvine"))
    cvfs.pipe(f"{home}/model.safetensors", safetensors.torch.save(weights()))
    assert_equal(dict(loader.get_all_weights(Namespace(model=home), None)), weights())
    assert loader.counter_before_loading_weights
    loader.local_expert_ids = {min(weights())}
    assert dict(loader.get_all_weights(Namespace(model=home), None)).keys() == loader.local_expert_ids
    assert list(loader.get_all_weights(Namespace(model=home), Namespace(secondary_weights=[1]))) == [("from vLLM", None)]


def test_a_rank_reads_only_its_slices(home, cvfs, monkeypatch):
    saved = {"rows": torch.ones(64, 1 << 16), "columns": torch.ones(8, 1 << 19), "other": torch.ones(1 << 20)}
    cvfs.pipe(f"{home}/w.safetensors", safetensors.torch.save(saved))
    sizes, read_ranges = [], curvine._file.RawFile.read_ranges
    monkeypatch.setattr(curvine._file.RawFile, "read_ranges", lambda *args: sizes.extend(counts := read_ranges(*args)) or counts)
    mine = {"rows": slice(16, 32), "columns": (..., slice(0, 1 << 17))}
    curvine.safetensors.load(home, select=lambda name, _: mine.get(name))
    assert sum(sizes) == 8 << 20


def test_a_directory_has_the_files_of_its_index(home, cvfs, monkeypatch):
    saved = weights()
    shards = {name: f"model-{n % 3}.safetensors" for n, name in enumerate(saved)}
    for file in set(shards.values()):
        cvfs.pipe(f"{home}/{file}", safetensors.torch.save({name: saved[name] for name in saved if shards[name] == file}))
    cvfs.pipe(f"{home}/consolidated.safetensors", safetensors.torch.save(weights(2)))
    with pytest.raises(ValueError, match="both have"):
        curvine.safetensors.load(home)
    cvfs.pipe(f"{home}/model.safetensors.index.json", json.dumps({"weight_map": shards}).encode())
    monkeypatch.setattr(curvine.safetensors, "BATCH", 50_000)
    assert_equal(dict(curvine.safetensors.tensors(home)), saved)


@pytest.mark.parametrize("damage", [lambda data: data[:-1], lambda data: data[:5], lambda data: b"version https://git-lfs" + data,
                                    lambda data: data.replace(b"[9]", b"[8]"), lambda data: data.replace(b'"BOOL"', b'"BOOM"')])
def test_a_damaged_file_is_refused_by_name(home, cvfs, damage):
    cvfs.pipe(f"{home}/w.safetensors", damage(safetensors.torch.save(weights())))
    with pytest.raises(ValueError, match="w.safetensors is no complete"):
        curvine.safetensors.load(home)


def test_a_file_that_is_rewritten_meanwhile_gives_an_error(home, cvfs):
    def rewrite(name, shape):
        with curvine.open(f"{home}/w.safetensors", "r+b") as file:
            file.write(safetensors.torch.save({"w": torch.ones(1 << 20)}))
        return ...

    cvfs.pipe(f"{home}/w.safetensors", safetensors.torch.save({"w": torch.zeros(1 << 20)}))
    with pytest.raises(OSError, match="overwritten"):
        curvine.safetensors.load(home, select=rewrite)


def checkpoint(device):
    state = {name.replace(".", "_"): tensor.to(device) for name, tensor in weights().items()}
    return state | {"transposed": torch.rand(300, 200).to(device).t(), "view": torch.rand(100, 100).to(device)[10:20, 5], "step": 7}


@on_each_device
@pytest.mark.parametrize("writer, reader", [("ours", "ours"), ("ours", "theirs"), ("theirs", "ours")])
def test_checkpoints_have_the_format_of_pytorch(home, cvfs, tmp_path, pieces, device, writer, reader, monkeypatch):
    saved = checkpoint(device)
    if writer == "ours":
        dcp.save(saved, storage_writer=Writer(home))
        cvfs.get(f"{home}/", f"{tmp_path}/", recursive=True)
    else:
        dcp.save(saved, checkpoint_id=tmp_path)
        cvfs.put(f"{tmp_path}/", f"{home}/", recursive=True)
    into = {name: torch.empty(value.shape, dtype=value.dtype, device=device) for name, value in saved.items() if name != "step"}
    into |= {"step": 0, "transposed": torch.empty(300, 200, dtype=torch.float64, device=device).t()}
    left, read_data = [], dcp.FileSystemReader.read_data
    monkeypatch.setattr(dcp.FileSystemReader, "read_data", lambda self, plan, planner: left.extend(plan.items) or read_data(self, plan, planner))
    dcp.load(into, storage_reader=Reader(home) if reader == "ours" else dcp.FileSystemReader(tmp_path))
    assert into.pop("step") == saved.pop("step")
    assert_equal(into, saved | {"transposed": saved["transposed"].double()})
    assert reader == "theirs" or [item.dest_index.fqn for item in left] == ["step"]


def test_a_planner_with_one_buffer_gets_each_tensor(home):
    class OneBuffer(dcp.DefaultLoadPlanner):
        buffer = torch.empty(1000)

        def resolve_tensor(self, item):
            return self.buffer

        def commit_tensor(self, item, tensor):
            self.state_dict[item.dest_index.fqn].copy_(tensor)

    saved = {name: torch.rand(1000) for name in "abc"}
    dcp.save(saved, storage_writer=Writer(home))
    into = {name: torch.empty(1000) for name in saved}
    dcp.load(into, storage_reader=Reader(home), planner=OneBuffer())
    assert_equal(into, saved)
