#!/usr/bin/env bats
# Hugging Face's own clients, on a mount of hf:// and through the gateway. The standard client downloads a real model by name, and the
# mock serves that. CV_PYTHON has the packages of sdk/python/tests/long.
# run-bats: 150 s, long
load ../../system/lib
load ../../system/gateway
load ../../system/hub

MODEL=sentence-transformers/all-MiniLM-L6-v2

setup_file() {
    REAL=${CV_ENCODER:?run this by: make engines}
    DIRECT=$(HF_HUB_OFFLINE=1 "$CV_PYTHON" "$BATS_TEST_DIRNAME/hub_client.py" embed "$REAL")
    export REAL DIRECT
}

client() {
    HF_HOME=$PWD/home "$CV_PYTHON" "$BATS_TEST_DIRNAME/hub_client.py" "$@" 3>&-
}

hf() {
    HF_HOME=$PWD/home "$CV_PYTHON" -m huggingface_hub.cli.hf "$@" 3>&-
}

begin() {
    hub_start
    cp -rL "$REAL/." "$(hub_commit models/$MODEL 1)"
    rows=$(hub_commit datasets/org/rows 1)
    client write-rows "$rows"
    up
    c mount hf:// :/data "${hub_params[@]}" --param max_staleness=1s
    export HF_ENDPOINT=$AWS_ENDPOINT_URL/data
}

sent_once() {
    [ "$(hub_sent model.safetensors)" = "$(stat -Lc %s "$REAL/model.safetensors")" ]
}

@test "a mount is the clients' cache, also while the Hub is down" {
    begin
    mount_data
    export HF_HUB_CACHE=$PWD/m HF_HUB_OFFLINE=1
    [ "$(client embed $MODEL)" = "$DIRECT" ]
    diff -r "$(hf download --quiet $MODEL)" "$REAL"
    [ "$(client sum-rows "m/datasets--org--rows/snapshots/$(commit_of 1)")" = 49995000 ]
    sent_once
    stop hub KILL
    [ "$(client embed $MODEL)" = "$DIRECT" ]
}

@test "the gateway is the clients' Hub" {
    begin
    c auth add reader --role read-only >/dev/null
    run -1 hf download $MODEL config.json
    HF_TOKEN=$(c auth token reader)
    export HF_TOKEN
    [ "$(client embed $MODEL)" = "$DIRECT" ]
    hf download $MODEL --local-dir got
    diff -r -x .cache got "$REAL"
    sent_once
    [ "$(client sum-rows org/rows)" = 49995000 ]
    [ "$(client sum-rows org/rows streaming)" = 49995000 ]
}

@test "hf cache verify finds a byte that a mirror has sent wrongly, and cv free mends it" {
    begin
    echo 50000000 >hub/damage
    mkdir m
    c mount hf://$MODEL@main m "${hub_params[@]}"
    check="hf cache verify $MODEL --revision $(commit_of 1) --local-dir m"
    HF_ENDPOINT=$hub_endpoint
    run -1 eval "$check"
    has model.safetensors
    rm hub/damage
    c umount m
    c free -r ":/${MODEL#*/}@main"
    c mount ":/${MODEL#*/}@main" m
    eval "$check"
}
