# SPDX-License-Identifier: Apache-2.0
"""torchrun ranks.py FRAMEWORK DIRECTORY: one rank trains on the numbers in that directory for an epoch, and writes them to seen.RANK."""
import os
import sys
from typing import Any

import torch
from torch.utils.data import DataLoader

from curvine.torch import IterableDataset, MapDataset, Sample

seen: list[int] = []


def decode(sample: Sample) -> dict[str, torch.Tensor]:
    return {"x": torch.tensor([float(sample.data)])}


class Model(torch.nn.Linear):
    def forward(self, x: torch.Tensor) -> dict[str, torch.Tensor]:
        seen.extend(map(int, x))
        return {"loss": super().forward(x).mean()}


def streams(top: str) -> list[Any]:
    """For frameworks that divide the data themselves."""
    return [MapDataset(top, decode), IterableDataset(top, decode, shuffle=True, rank=0, world_size=1)]


def ddp(top: str) -> None:
    dataset = IterableDataset(top, decode, shuffle=True)
    del os.environ["RANK"]  # only the group tells it, and that is younger than the dataset
    torch.distributed.init_process_group("gloo", rank=int(os.environ["LOCAL_RANK"]))
    for batch in DataLoader(dataset, batch_size=4, num_workers=1, multiprocessing_context="forkserver"):
        Model(1, 1)(**batch)


def accelerate(top: str) -> None:
    import accelerate

    early = IterableDataset(top, decode)
    accelerator = accelerate.Accelerator(cpu=True)
    try:
        iter(early)
        sys.exit("the dataset has guessed who divides the data")
    except ValueError as error:
        assert "pass rank=0, world_size=1" in str(error)
    for dataset in streams(top):
        for batch in accelerator.prepare(DataLoader(dataset, batch_size=4)):
            Model(1, 1)(**batch)


def trainer(top: str) -> None:
    import transformers

    options = transformers.TrainingArguments("out", num_train_epochs=1, per_device_train_batch_size=4, use_cpu=True, ddp_backend="gloo",
                                             save_strategy="no", report_to="none", max_steps=8)
    try:
        transformers.Trainer(Model(1, 1), options, train_dataset=IterableDataset(top, decode))
        sys.exit("the dataset has guessed who divides the data")
    except ValueError as error:
        assert "pass rank=0, world_size=1" in str(error)
    for dataset in streams(top):
        transformers.Trainer(Model(1, 1), options, train_dataset=dataset).train()


def lightning(top: str) -> None:
    import lightning

    class Module(lightning.LightningModule):
        def __init__(self) -> None:
            super().__init__()
            self.model = Model(1, 1)

        def training_step(self, batch: Any) -> Any:
            return self.model(**batch)["loss"]

        def configure_optimizers(self) -> Any:
            return torch.optim.SGD(self.parameters())

    for dataset in MapDataset(top, decode), IterableDataset(top, decode, shuffle=True):
        lightning.Trainer(accelerator="cpu", devices=2, strategy="ddp", max_epochs=1, barebones=True).fit(Module(), DataLoader(dataset, 4))


if __name__ == "__main__":
    globals()[sys.argv[1]](sys.argv[2])
    with open(f"seen.{torch.distributed.get_rank()}", "w") as file:
        print(*seen, file=file)
    torch.distributed.barrier()
    torch.distributed.destroy_process_group()
