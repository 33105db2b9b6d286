# SPDX-License-Identifier: Apache-2.0
"""torchrun ranks_train.py LAST_STEP DIRECTORY...: one rank of a Trainer with a tiny model. The ranks use the directories in rotation.

It saves every second step, keeps two checkpoints, and resumes from the newest. Its loss is compiled, with a cache in the same directory.
"""
import hashlib
import json
import os
import sys
from pathlib import Path

rank, last_step, directories = int(os.environ["RANK"]), int(sys.argv[1]), sys.argv[2:]
top = Path(directories[rank % len(directories)])
os.environ["TORCHINDUCTOR_CACHE_DIR"] = str(top / "compiled")

import torch  # noqa: E402
import transformers  # noqa: E402

steps = []


class Steps(transformers.TrainerCallback):
    def on_step_end(self, args, state, control, **others):
        steps.append(state.global_step)
        control.should_training_stop = state.global_step == last_step


@torch.compile
def squared_error(logits):
    return ((logits - 1) ** 2).mean()


transformers.set_seed(1)
config = transformers.GPT2Config(vocab_size=4096, n_positions=8, n_embd=32, n_layer=1, n_head=1, bos_token_id=0, eos_token_id=0)
model = transformers.GPT2LMHeadModel(config)
rows = [{"input_ids": row, "labels": row} for row in torch.randint(4096, (128, 8))]
options = transformers.TrainingArguments(top / "run", max_steps=10, save_steps=2, save_total_limit=2, per_device_train_batch_size=2,
                                         learning_rate=0.01, use_cpu=True, ddp_backend="gloo", disable_tqdm=True)
trainer = transformers.Trainer(model, options, train_dataset=rows, callbacks=[Steps],
                               compute_loss_func=lambda outputs, labels, **others: squared_error(outputs.logits))
trainer.train(resume_from_checkpoint=any((top / "run").glob("checkpoint-*")))
weights = torch.nn.utils.parameters_to_vector(model.parameters()).detach().numpy()
cache = torch._dynamo.utils.counters["inductor"]
result = {"steps": steps, "weights": hashlib.sha256(weights.tobytes()).hexdigest(), "hits": cache["fxgraph_cache_hit"],
          "misses": cache["fxgraph_cache_miss"]}
(top / f"rank-{rank}.json").write_text(json.dumps(result))
torch.distributed.destroy_process_group()
