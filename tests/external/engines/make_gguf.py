"""make_gguf.py DIRECTORY FILE: convert SmolLM2 to the format of llama.cpp. Its weights stay in bfloat16."""
import json
import sys
from pathlib import Path
from typing import Any, Iterator

import gguf
import numpy

source = Path(sys.argv[1])
config = json.loads((source / "config.json").read_text())
heads = {"q_proj": config["num_attention_heads"], "k_proj": config["num_key_value_heads"]}
writer = gguf.GGUFWriter(sys.argv[2], "llama")


def add_shape() -> None:
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(heads["q_proj"])
    writer.add_head_count_kv(heads["k_proj"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])
    writer.add_rope_freq_base(config["rope_theta"])


def add_tokenizer() -> None:
    ids = json.loads((source / "vocab.json").read_text())
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(sorted(ids, key=ids.get))
    gguf.SpecialVocab(source, load_merges=True).add_to_gguf(writer)


def tensors() -> Iterator[tuple[str, Any]]:
    """numpy has no bfloat16, so they come as 16-bit integers."""
    with open(source / "model.safetensors", "rb") as file:
        index = json.loads(file.read(int.from_bytes(file.read(8), "little")))
        data = numpy.memmap(file, mode="r", offset=file.tell())
    index.pop("__metadata__", None)
    for name, entry in index.items():
        assert entry["dtype"] == "BF16"
        yield name, data[slice(*entry["data_offsets"])].view("<u2").reshape(entry["shape"])


def add_tensors() -> None:
    names = gguf.TensorNameMap(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    for name, bits in tensors():
        new_name = names.get_name(name, [".weight"])
        if count := heads.get(name.split(".")[-2]):  # llama.cpp rotates neighbouring rows, not the two halves of a head
            bits = bits[numpy.arange(len(bits)).reshape(count, 2, -1).transpose(0, 2, 1).ravel()]
        if bits.ndim == 1:
            writer.add_tensor(new_name, (bits.astype("<u4") << 16).view("<f4"))
        else:
            writer.add_tensor(new_name, bits, raw_dtype=gguf.GGMLQuantizationType.BF16)


add_shape()
add_tokenizer()
add_tensors()
writer.write_header_to_file()
writer.write_kv_data_to_file()
writer.write_tensors_to_file()
writer.close()
