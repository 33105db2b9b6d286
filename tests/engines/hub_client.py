"""What users do with Hugging Face's packages: hub_client.py COMMAND ARGUMENT..."""
import hashlib
import os
import sys


def fetch(name, cache):
    from huggingface_hub import snapshot_download
    return snapshot_download(name, cache_dir=cache, allow_patterns=["*.json", "vocab.txt", "model.safetensors"])


def embed(name):
    import torch
    from transformers import AutoModel, AutoTokenizer
    torch.set_num_threads(1)
    tokens = AutoTokenizer.from_pretrained(name)("The capital of France is Paris.", return_tensors="pt")
    return hashlib.sha256(AutoModel.from_pretrained(name)(**tokens).last_hidden_state.detach().numpy().tobytes()).hexdigest()


def write_rows(directory):
    import pyarrow
    import pyarrow.parquet
    os.mkdir(f"{directory}/data")
    for part in range(2):
        numbers = range(part * 5000, part * 5000 + 5000)
        table = pyarrow.table({"n": numbers, "text": [hashlib.sha256(b"%d" % n).hexdigest() for n in numbers]})
        pyarrow.parquet.write_table(table, f"{directory}/data/train-0000{part}-of-00002.parquet")
    return directory


def sum_rows(name, streaming=""):
    from datasets import load_dataset
    return sum(row["n"] for row in load_dataset(name, split="train", streaming=bool(streaming)))


print({"fetch": fetch, "embed": embed, "write-rows": write_rows, "sum-rows": sum_rows}[sys.argv[1]](*sys.argv[2:]))
