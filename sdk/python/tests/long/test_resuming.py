# SPDX-License-Identifier: Apache-2.0
"""The manual's advice for resuming must keep whole checkpoints, and only those."""
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import accelerate.state
import numpy
import orbax.checkpoint as ocp
import pytest
import torch
import torch.distributed.checkpoint as dcp
import transformers

ADVICE = (Path(__file__).resolve().parents[4] / "docs/guides/checkpoints.md").read_text().partition("## Resuming")[2]


@pytest.fixture(autouse=True)
def forget_the_accelerator() -> Iterator[None]:
    """A Trainer leaves one in the process. The datasets of later tests would find it, and refuse to divide their files."""
    yield
    accelerate.state.AcceleratorState._reset_state(reset_partial_state=True)


@pytest.fixture
def survivors(cluster, bucket, mounted, tmp_path):
    """survivors(job, stuck, framework) runs a job whose file `stuck` cannot arrive. It returns what a user resumes from after the
    loss of the cluster: a copy of the bucket, without the directories that the advice removes."""
    def run(job, stuck, framework):
        marker, = re.findall(rf"`(\S+)`\s+for\s+(?:the\s+)?{framework}", ADVICE)
        top, copy = f":/{bucket.name}", tmp_path / "resumed"
        cluster.cv("mount", "--mode", "fs", bucket.url, top, *(f"--param={name}={value}" for name, value in bucket.params.items()))
        directory = mounted(top[1:]) / "run"
        directory.mkdir()
        # The server judges conditions only on objects that came in a request.
        keys = "{access_key}:{secret_key}".format(**bucket.params)
        subprocess.run(["curl", "-fsS", "--noproxy", "*", "--aws-sigv4", "aws:amz:r:s3", "--user", keys,
                        "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-X", "PUT", "-d", "another program's",
                        f"{bucket.params['endpoint']}/{bucket.name}/run/{stuck}"], check=True)
        job(directory)
        with pytest.raises(subprocess.CalledProcessError):
            cluster.cv("sync", "flush", top)
        shutil.copytree(bucket.directory / "run", copy)
        (copy / stuck).unlink()
        cluster.cv("sync", "retry", "--overwrite", f"{top}/run/{stuck}")
        cluster.cv("sync", "flush", top)
        for checkpoint in list(copy.iterdir()):
            if not (checkpoint / marker).exists():
                shutil.rmtree(checkpoint)
        return copy
    return run


def test_orbax(survivors):
    def job(directory):
        with ocp.CheckpointManager(directory, options=ocp.CheckpointManagerOptions(max_to_keep=2)) as manager:
            for step in 1, 2, 3:
                manager.save(step, args=ocp.args.StandardSave({"weights": weights + step}))

    weights = numpy.random.default_rng(1).random(1 << 20, "f4")
    with ocp.CheckpointManager(survivors(job, "3/default/manifest.ocdbt", "Orbax")) as manager:
        restored = manager.restore(manager.latest_step(), args=ocp.args.StandardRestore({"weights": weights}))
    assert (restored["weights"] == weights + 2).all()


def test_the_trainer_of_hugging_face(survivors):
    class Steps(transformers.TrainerCallback):
        def on_step_end(self, args, state, control, **others):
            steps.append(state.global_step)

    def train(directory, resume=None):
        transformers.set_seed(1)
        model = transformers.GPT2LMHeadModel(transformers.GPT2Config(vocab_size=64, n_positions=8, n_embd=16, n_layer=1, n_head=1))
        rows = [{"input_ids": row, "labels": row} for row in torch.randint(64, (32, 8))]
        options = transformers.TrainingArguments(directory, max_steps=3, save_steps=1, save_total_limit=2, learning_rate=0.1, use_cpu=True)
        transformers.Trainer(model, options, train_dataset=rows, callbacks=[Steps]).train(resume)
        ends.append(model.lm_head.weight)

    steps, ends = [], []
    train(survivors(train, "checkpoint-3/optimizer.pt", "Trainer"), resume=True)
    assert steps == [1, 2, 3, 3]
    assert torch.equal(*ends)


def test_the_distributed_checkpoints_of_pytorch(survivors):
    def job(directory):
        for step in 1, 2, 3:
            dcp.save({"weights": torch.full((1 << 20,), step)}, checkpoint_id=directory / str(step), no_dist=True)
        shutil.rmtree(directory / "1")

    state = {"weights": torch.full((1 << 20,), 0)}
    dcp.load(state, checkpoint_id=max(survivors(job, "3/__0_0.distcp", "PyTorch").iterdir()), no_dist=True)
    assert (state["weights"] == 2).all()


@pytest.mark.parametrize("mode", [["--mode", "fs"], ["--rw"]], ids=" ".join)
def test_the_trainer_keeps_the_newest_checkpoints_of_another_uploader(mode: list[str], cluster, bucket, mounted, tmp_path: Path) -> None:
    class Steps(transformers.TrainerCallback):
        def on_step_end(self, args, state, control, **others) -> None:
            steps.append(state.global_step)

    def train(directory: Path, last_step: int, keep: int, resume: bool = False) -> None:
        model = transformers.GPT2LMHeadModel(transformers.GPT2Config(vocab_size=64, n_positions=8, n_embd=16, n_layer=1, n_head=1))
        rows = [{"input_ids": row, "labels": row} for row in torch.randint(64, (128, 8))]
        options = transformers.TrainingArguments(directory, max_steps=last_step, save_steps=1, save_total_limit=keep, use_cpu=True)
        transformers.Trainer(model, options, train_dataset=rows, callbacks=[Steps]).train(resume)

    steps: list[int] = []
    train(tmp_path / "run", last_step=10, keep=3)
    for step in 8, 9, 10:  # by name, 10 comes first
        for file in (tmp_path / f"run/checkpoint-{step}").iterdir():
            key = str(file.relative_to(tmp_path))
            bucket.put(key, file.read_bytes())
            os.utime(bucket.directory / key, (1600000000 + 60 * step,) * 2)
    cluster.cv("mount", bucket.url, f":/{bucket.name}", *mode, *(f"--param={name}={value}" for name, value in bucket.params.items()))
    train(mounted(f"/{bucket.name}") / "run", last_step=11, keep=2, resume=True)
    cluster.cv("sync", "flush", f":/{bucket.name}")
    assert steps == list(range(1, 12))
    assert sorted(file.parent.name for file in bucket.directory.glob("run/*/optimizer.pt")) == ["checkpoint-10", "checkpoint-11"]
