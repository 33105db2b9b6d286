#!/usr/bin/env bats
# Scratch space that evicts takes no more room from cached data than its limit. eviction.bats has its other tests.
# run-bats: 15 s, defaults
load ../lib
load ../gateway

begin() { # WORKERS, MiB OF THE MODEL, MiB OF THE LIMIT
    # Each disk thread may exceed the limit by one write, and the 32 of the default would fill half of this cache.
    echo 'worker: {disk_threads: 4}' >options.yaml
    export CV_TEST_DEFAULTS=$PWD/options.yaml
    cluster_start --workers "$1" --capacity 64MiB
    mkdir models values
    head -c "$2M" /dev/urandom | split -b 2M - models/
    c mount "file://$PWD/models" :/models
    c load -r :/models
    c mount --mode scratch --evict "$3MiB" :/kv
}

write() { # MiB, SIZE OF A VALUE
    head -c "$1M" /dev/urandom | split -b "$2" - values/
    c fs put -r values :/kv/values
}

model_stays() {
    [ "$(c load -r --check :/models | awk 'END { print $NF }')" = 100% ]
}

@test "files that are deleted or being written do not push a model out" {
    begin 1 24 28
    write 48 1M
    model_stays
}

# bats test_tags=long
@test "one writer does not fill the worker beside it" {
    begin 3 60 72
    write 60 512K
    model_stays
}
