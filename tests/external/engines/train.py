"""train.py DIRECTORY LAST_STEP: Hugging Face's Trainer on a tiny model, for up to six steps. Prints a digest of the weights.

It resumes if DIRECTORY exists, and then saves nothing. Otherwise it saves every second step.
"""
import contextlib
import hashlib
import os
import sys
from typing import Any

import torch
import transformers

directory, last_step = sys.argv[1], int(sys.argv[2])
resumes = os.path.exists(directory)
steps: list[int] = []


class Steps(transformers.TrainerCallback):
    def on_step_end(self, args: Any, state: Any, control: Any, **others: Any) -> None:
        steps.append(state.global_step)
        control.should_save = not resumes and state.global_step % 2 == 0
        control.should_training_stop = state.global_step == last_step


torch.set_num_threads(1)
transformers.set_seed(1)
model = transformers.GPT2LMHeadModel(transformers.GPT2Config(vocab_size=4096, n_positions=8, n_embd=32, n_layer=1, n_head=1))
rows = [{"input_ids": row, "labels": row} for row in torch.randint(4096, (64, 8))]
options = transformers.TrainingArguments(directory, max_steps=6, learning_rate=0.1, use_cpu=True, disable_tqdm=True)
with contextlib.redirect_stdout(sys.stderr):
    transformers.Trainer(model, options, train_dataset=rows, callbacks=[Steps]).train(resumes)
weights = torch.nn.utils.parameters_to_vector(model.parameters()).detach().numpy()
print(f"from step {steps[0] - 1} to {steps[-1]}:", hashlib.sha256(weights.tobytes()).hexdigest())
