"""What users do with Hugging Face's packages: hub_client.py COMMAND ARGUMENT..."""
import hashlib
import os
import sys


def fetch(name: str) -> str:
    from huggingface_hub import snapshot_download
    cache = os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache")) + "/curvine-tests/hub"
    return snapshot_download(name, cache_dir=cache, allow_patterns=["*.json", "vocab.txt", "model.safetensors"])


def embed(name: str) -> str:
    import torch
    from transformers import AutoModel, AutoTokenizer
    torch.set_num_threads(1)
    tokens = AutoTokenizer.from_pretrained(name)("The capital of France is Paris.", return_tensors="pt")
    return hashlib.sha256(AutoModel.from_pretrained(name)(**tokens).last_hidden_state.detach().numpy().tobytes()).hexdigest()


def generate(name: str) -> str:
    import torch
    from transformers import AutoModelForCausalLM, AutoTokenizer
    torch.set_num_threads(1)
    tokenizer = AutoTokenizer.from_pretrained(name)
    prompt = tokenizer("The capital of France is", return_tensors="pt")
    [tokens] = AutoModelForCausalLM.from_pretrained(name).generate(**prompt, max_new_tokens=6, do_sample=False)
    return tokenizer.decode(tokens)


def write_rows(directory: str) -> str:
    import pyarrow
    import pyarrow.parquet
    os.mkdir(f"{directory}/data")
    for part in range(2):
        numbers = range(part * 5000, part * 5000 + 5000)
        table = pyarrow.table({"n": numbers, "text": [hashlib.sha256(b"%d" % n).hexdigest() for n in numbers]})
        pyarrow.parquet.write_table(table, f"{directory}/data/train-0000{part}-of-00002.parquet")
    return directory


def sum_rows(name: str, streaming: str = "") -> int:
    from datasets import load_dataset
    return sum(row["n"] for row in load_dataset(name, split="train", streaming=bool(streaming)))


print({"fetch": fetch, "embed": embed, "generate": generate, "write-rows": write_rows, "sum-rows": sum_rows}[sys.argv[1]](*sys.argv[2:]))
