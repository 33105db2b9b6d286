# SPDX-License-Identifier: Apache-2.0
"""Train a small classifier from a bucket for two epochs, and print the hit ratio of each.

    cv local up
    python train.py s3://BUCKET/digits     # with AWS_* in the environment; or file:///some/directory

The bucket has a directory for each class, 0 to 9. Each file in it is a picture of 28 x 28 bytes.
"""
import sys
from pathlib import PurePosixPath

import torch

import curvine
import curvine.torch


def decode(sample: curvine.torch.Sample) -> tuple[torch.Tensor, int]:
    pixels = torch.frombuffer(bytearray(sample.data), dtype=torch.uint8)
    return pixels / 255, int(PurePosixPath(sample.path).parent.name)


def main(url: str) -> None:
    curvine.attach(url, "/digits")
    dataset = curvine.torch.IterableDataset("/digits", decode, shuffle=True)
    loader = torch.utils.data.DataLoader(dataset, batch_size=32, num_workers=2)
    model = torch.nn.Sequential(torch.nn.Linear(28 * 28, 64), torch.nn.ReLU(), torch.nn.Linear(64, 10))
    optimizer = torch.optim.Adam(model.parameters())
    for epoch in (1, 2):
        dataset.set_epoch(epoch)
        before, losses = dataset.counters(), []
        for pictures, labels in loader:
            loss = torch.nn.functional.cross_entropy(model(pictures), labels)
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
            losses.append(loss.item())
        curvine.torch.save(model.state_dict(), "/digits-model.pt")
        print(f"epoch {epoch}: loss {sum(losses) / len(losses):.3f}, hit ratio {dataset.counters().since(before).hit_ratio:.2f}")


if __name__ == "__main__":
    main(sys.argv[1])
