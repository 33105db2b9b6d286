"""The training of launchers.bats. It reads local/data, resumes from local/out, and saves after each epoch and at SIGTERM."""
import hashlib
import os
import signal
import sys
import time
from pathlib import Path

import torch
import torch.distributed as dist

CHECKPOINT = Path("local/out/checkpoint.pt")


def digest(state):
    return hashlib.sha256(state["model"]["weight"].numpy().tobytes()).hexdigest()


def save(model, epoch, label):
    if dist.get_rank() == 0:
        state = {"model": model.module.state_dict(), "epoch": epoch}
        torch.save(state, CHECKPOINT.with_suffix(".tmp"))
        CHECKPOINT.with_suffix(".tmp").replace(CHECKPOINT)
        print("saved", label, digest(state), flush=True)


def train():
    dist.init_process_group("gloo")
    layer, first = torch.nn.Linear(1000, 2000), 0
    if CHECKPOINT.exists():
        state = torch.load(CHECKPOINT)
        layer.load_state_dict(state["model"])
        first = state["epoch"]
        print("resumed after epoch", first, flush=True)
    model = torch.nn.parallel.DistributedDataParallel(layer)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.001)
    files, epochs = sorted(Path("local/data").iterdir()), int(os.environ["EPOCHS"])
    for epoch in range(first, epochs):
        for path in files[(dist.get_rank() + epoch) % 4::4]:
            batch = torch.frombuffer(bytearray(path.read_bytes()), dtype=torch.uint8)[-8000:].view(8, 1000) / 255
            optimizer.zero_grad()
            model(batch).square().mean().backward()
            optimizer.step()
        save(model, epoch + 1, "epoch")
    dist.barrier()
    if os.environ.get("STAYS"):
        ended = []
        signal.signal(signal.SIGTERM, lambda *_: ended.append(True))
        print("waiting" * (dist.get_rank() == 0), flush=True)
        while not ended:
            time.sleep(0.1)
        layer.weight.data += 1
        save(model, epochs, "cancelled")
    dist.destroy_process_group()


if sys.argv[1:2] == ["--check"]:
    assert digest(torch.load(sys.argv[2])) == sys.argv[3].split()[-1]
else:
    train()
