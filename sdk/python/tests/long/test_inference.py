# SPDX-License-Identifier: Apache-2.0
"""A real model, from the model hub, in an attached bucket."""
import json

import huggingface_hub
import pytest
import safetensors.torch
import torch
import transformers

import curvine

MODEL = "sentence-transformers/all-MiniLM-L6-v2"


@pytest.fixture
def original(bucket, home, monkeypatch):
    """The model's directory on the local disk. It is also attached at home/model."""
    # Users of a mirror may set a timeout of years, which overflows in the client's poll().
    monkeypatch.setattr(huggingface_hub.constants, "HF_HUB_ETAG_TIMEOUT", min(huggingface_hub.constants.HF_HUB_ETAG_TIMEOUT, 86400))
    huggingface_hub.snapshot_download(MODEL, allow_patterns=["config.json", "model.safetensors", "tokenizer*.json"],
                                      local_dir=bucket.directory / "model")
    curvine.attach(f"{bucket.url}/model", f"{home}/model", params=bucket.params)
    return bucket.directory / "model"


def embed(model, directory):
    with torch.no_grad():
        return model(**transformers.AutoTokenizer.from_pretrained(directory)("a cache in front of a bucket", return_tensors="pt"))[0]


def test_through_the_mount(original, home, mounted):
    directory = mounted(f"{home}/model")
    want = safetensors.torch.load_file(original / "model.safetensors")
    torch.testing.assert_close(safetensors.torch.load_file(directory / "model.safetensors"), want, rtol=0, atol=0)
    ours, theirs = (embed(transformers.AutoModel.from_pretrained(place), place) for place in (directory, original))
    assert ours.equal(theirs)


def test_without_a_mount(original, home, cvfs):
    config = transformers.AutoConfig.for_model(**json.loads(cvfs.cat(f"{home}/model/config.json")))
    weights = safetensors.torch.load(cvfs.cat(f"{home}/model/model.safetensors"))
    model = transformers.BertModel.from_pretrained(None, config=config, state_dict=weights)
    torch.testing.assert_close(embed(model, original), embed(transformers.AutoModel.from_pretrained(original), original))
