#!/usr/bin/env bats
# A real language model in a bucket, and programs that serve or train models. Their direct runs download the files first.
# run-bats: 150 s, long
load ../../system/lib
load ../../system/s3
load ../../system/gateway
load engines
load ../../system/hub

publish() { # FILE...
    local file
    begin lake
    for file; do s3_put lake "model/${file##*/}" "$file"; done
    c mount s3://lake :/lake "${s3_params[@]}"
}

# What KServe's storage initializer runs.
download() { # URI
    rm -rf got
    HF_HOME=$PWD/home S3_USER_VIRTUAL_BUCKET=false engine_python -c \
        'import sys, kserve_storage; kserve_storage.Storage.download(sys.argv[1], "got")' "$1" >&2
}

with_download() { # CMD
    download s3://lake/model
    "$1" got
}

sums() {
    (cd "$1" && sha256sum -- *)
}

transformers() {
    HF_HUB_OFFLINE=1 "$CV_PYTHON" "$BATS_TEST_DIRNAME/hub_client.py" generate "$1" 3>&-
}

llama.cpp() {
    "$CV_ENGINES/conda/bin/llama-completion" --offline --model "$1/model.gguf" --prompt "The capital of France is" \
        --predict 6 --temp 0 --threads 1 --ctx-size 64 --no-conversation --no-warmup 2>llama.log </dev/null 3>&-
}

tokens_agree() { # ENGINE
    local run
    counted direct directly with_download "$1"
    grep Paris direct.out
    mkdir m
    for run in cold warm; do # a new mount has nothing in the kernel's cache
        c mount :/lake m
        counted $run "$1" m/model
        c umount m
    done
    compare "$1, mount"
}

@test "transformers produces the tokens of a direct run" {
    publish "$CV_LANGUAGE_MODEL"/*
    tokens_agree transformers
}

@test "llama.cpp produces the tokens of a direct run" {
    engine_python "$BATS_TEST_DIRNAME/make_gguf.py" "$CV_LANGUAGE_MODEL" model.gguf
    publish model.gguf
    tokens_agree llama.cpp
}

@test "KServe downloads the same files through the gateway, by s3:// and by hf://" {
    publish "$CV_LANGUAGE_MODEL"/*
    counted direct directly with_download sums
    counted cold with_download sums
    counted warm with_download sums
    compare "kserve-storage, gateway"
    sums "$CV_LANGUAGE_MODEL" | diff - direct.out

    hub_start
    cp -L "$CV_LANGUAGE_MODEL"/* "$(hub_commit models/org/m 1)"
    c mount hf:// :/hub "${hub_params[@]}"
    c auth add pods --role read-only >/dev/null
    HF_ENDPOINT=$AWS_ENDPOINT_URL/hub HF_TOKEN=$(c auth token pods) download hf://org/m
    sums got | diff - direct.out
}

train() { # DIRECTORY LAST_STEP
    "$CV_PYTHON" "$BATS_TEST_DIRNAME/train.py" "$@" 3>&-
}

mount_run() {
    c mount --mode fs s3://lake :/lake "${s3_params[@]}" "$@"
    c mount :/lake m
}

lose_cluster() {
    local pid pids
    pids=$(c local status -o json | jq -r '.[].pid // empty')
    for pid in $pids; do kill -STOP "$pid"; done
    # shellcheck disable=SC2046
    for pid in $pids; do kill -9 $(daemon_of "$pid") "$pid"; done
    umount --lazy --no-canonicalize "$PWD/m"
    for pid in $pids; do tail --pid="$pid" -s 0.05 -f /dev/null; done
    rm -rf "$CLUSTER"
}

@test "the Trainer resumes after the cluster was lost during an upload, and ends with the weights of an unbroken run" {
    begin lake
    mkdir m
    s3_proxy --method PUT --path checkpoint-4/optimizer.pt --count 1000 --status 503
    s3_params[1]=endpoint=$s3_proxy_endpoint
    mount_run
    train m/model 4
    until_ok 60 test -e "$s3_data/lake/model/checkpoint-2/trainer_state.json" -a -e "$s3_data/lake/model/checkpoint-4/model.safetensors"
    lose_cluster

    s3_params[1]=endpoint=$s3_endpoint
    up
    mount_run
    [ -d m/model/checkpoint-4 ]
    for checkpoint in m/model/*; do [ -e "$checkpoint/trainer_state.json" ] || rm -r "$checkpoint"; done
    c sync flush :/lake
    resume() { train "$1" 6; }
    counted direct directly with_download resume
    counted cold resume m/model
    counted warm resume m/model
    compare "Trainer, resuming on a mount"
    [ "$(cat cold.out)" = "$(train unbroken 6 | sed 's/^from step 0/from step 2/')" ]
}
