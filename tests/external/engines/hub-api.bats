#!/usr/bin/env bats
# Clients of the Hub that need no real weights, directly and through the gateway. CV_PYTHON has transformers and PyTorch.
# run-bats: 60 s, long
load ../../system/lib
load ../../system/gateway
load ../../system/hub

client() { # HOME CODE
    HF_HOME=$PWD/$1 "${CV_PYTHON:?run this by: make engines}" -c "import huggingface_hub as hub; $2" 3>&-
}

@test "the gateway costs the Hub at most twice the client's requests, and clients find what they ask for" {
    hub_start
    hub_model models/org/m 1 1K
    echo '{"pipeline_tag": "fill-mask", "library_name": "transformers"}' >hub/models/org/m/record
    echo 1000 >hub/page
    HF_ENDPOINT=$hub_endpoint client direct 'hub.snapshot_download("org/m")'
    direct=$(hub_count ^api)
    up
    c mount hf:// :/hub "${hub_params[@]}"
    c auth add reader --role read-only >/dev/null
    : >hub.log
    TOKEN=$(c auth token reader --hub) HF_ENDPOINT=$AWS_ENDPOINT_URL/hub client home 'import os
hub.login(os.environ["TOKEN"])
hub.snapshot_download("org/m")'
    [ "$(hub_count ^api)" -le $((2 * direct)) ]
    HF_ENDPOINT=$AWS_ENDPOINT_URL/hub run -0 client home 'from transformers.pipelines import get_task
hub.auth_check("org/m")
print(get_task("org/m"), hub.list_repo_refs("org/m").branches[0].target_commit)'
    has "fill-mask $(commit_of 1)"
}

begin() {
    hub_start
    dir=$(hub_commit models/org/m 1)
    up
    c mount hf:// :/data "${hub_params[@]}"
    c auth add reader --role read-only >/dev/null
    token=$(c auth token reader --hub)
}

@test "pipeline() finds a model's task, and gives the result of a direct run" {
    begin
    echo '{"pipeline_tag": "fill-mask", "library_name": "transformers"}' >hub/models/org/m/record
    printf '%s\n' '[PAD]' '[UNK]' '[CLS]' '[SEP]' '[MASK]' a b c >"$dir/vocab.txt"
    DIR=$dir HF_TOKEN=$token HF_ENDPOINT=$AWS_ENDPOINT_URL/data client home 'import os, transformers as t
sizes = dict(vocab_size=8, hidden_size=8, num_hidden_layers=1, num_attention_heads=1, intermediate_size=8)
t.BertForMaskedLM(t.BertConfig(**sizes)).save_pretrained(os.environ["DIR"])
direct = t.pipeline("fill-mask", model=os.environ["DIR"])("a [MASK] c")
assert direct and t.pipeline(model="org/m")("a [MASK] c") == direct'
}

# It fails, because the weights are random bytes. Its last messages may get lost, so we look at what it has read.
llama() { # CACHE [OPTION...]
    HF_HUB_CACHE=$PWD/$1 HF_ENDPOINT=$AWS_ENDPOINT_URL/data \
        run -1 "${CV_ENGINES:?}/conda/bin/llama-completion" -hf org/m -p a -n 1 "${@:2}" </dev/null 3>&-
}

@test "llama.cpp gets a model by name: from a mount once a job has named it, and through the gateway" {
    begin
    head -c 1M /dev/urandom >"$dir/m-Q4_K_M.gguf"
    mount_data
    c load --check hf://org/m
    [ "$(hub_sent m-Q4_K_M.gguf)" = 0 ]
    llama m --offline
    [ "$(hub_sent m-Q4_K_M.gguf)" -gt 0 ]
    HF_TOKEN=$token llama home
    cmp home/models--org--m/snapshots/*/m-Q4_K_M.gguf "$dir/m-Q4_K_M.gguf"
    [ "$(hub_sent m-Q4_K_M.gguf)" = $((1 << 20)) ]
}

@test "llama.cpp gets a loaded model through the gateway while the Hub is down" {
    begin
    head -c 1M /dev/urandom >"$dir/m-Q4_K_M.gguf"
    c load hf://org/m
    [ "$(hub_count /refs)" = 0 ] # so the gateway lacks the list of branches, which llama.cpp asks for first
    stop hub KILL
    HF_TOKEN=$token llama home
    cmp home/models--org--m/snapshots/*/m-Q4_K_M.gguf "$dir/m-Q4_K_M.gguf"
}
