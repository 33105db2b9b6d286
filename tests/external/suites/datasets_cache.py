"""datasets_cache.py DIRECTORY computes|finds: Hugging Face's datasets with its cache in that directory."""
import json
import os
import sys

import datasets

ROWS = 20000
top, mode = sys.argv[1:]


def squared(batch):
    assert os.environ["CACHE_MODE"] == "computes", "the cache was not used"
    return {"square": [n * n for n in batch["n"]]}


def is_even(row):
    return row["n"] % 2 == 0


os.environ["CACHE_MODE"] = mode
datasets.disable_progress_bars()
if mode == "computes":
    os.makedirs(top)
    with open(f"{top}/rows.json", "w") as f:
        f.writelines(json.dumps({"n": n, "text": f"row {n}"}) + "\n" for n in range(ROWS))
rows = datasets.load_dataset("json", data_files=f"{top}/rows.json", cache_dir=f"{top}/cache", split="train")
for processes in None, 2:
    result = rows.map(squared, batched=True, num_proc=processes).filter(is_even).shuffle(seed=1).sort("n").flatten_indices()
    assert list(result["square"]) == [n * n for n in range(0, ROWS, 2)]
if mode == "computes":
    result.save_to_disk(f"{top}/saved", num_shards=3)
assert list(datasets.load_from_disk(f"{top}/saved")["text"]) == [f"row {n}" for n in range(0, ROWS, 2)]
