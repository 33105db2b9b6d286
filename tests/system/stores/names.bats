#!/usr/bin/env bats
# Names of a bucket in the namespace: asked for one by one, listed, cached; what the master does when the store is gone.
# run-bats: 20 s
load ../lib
load ../s3

setup_file() {
    s3_install
}

# Short: the path of a unix socket is limited to 107 bytes.
cluster() {
    cluster_new
    cluster_start --capacity 64MiB
}

teardown() {
    cluster_remove
    end_started
}

export CLUSTER_TIMEOUT=$((20 * ${CV_PATIENCE:-1}))s

put() { # KEY: an object that holds its key
    printf %s "$1" >object
    s3_put bucket "$1" object
}

names() { # DIRECTORY
    c -o json fs ls "$1" | jq -r '.[].name' | sort | tr '\n' ' '
}

@test "single names, directories and keys that are no path names" {
    s3_start_any bucket
    cluster
    for key in a dir/one dir/two/three both both/below '%~odd' 'x//y'; do
        put "$key"
    done
    c mount s3://bucket :/data "${s3_params[@]}"
    [ "$(c fs cat :/data/dir/two/three)" = dir/two/three ]
    [ "$(c fs cat :/data/both/below)" = both/below ]
    [ "$(c fs cat ':/data/%~=both')" = both ]
    [ "$(c fs cat ':/data/%~%%~odd')" = '%~odd' ]
    run -1 c fs stat :/data/missing
    has ENOENT
    run -1 c fs stat :/data/dir/missing/below
    has ENOENT
    [ "$(names :/data)" = '%~%%~odd %~=both a both dir x ' ]
    [ "$(names :/data/dir)" = "one two " ]
    [ "$(names :/data/x)" = "%~ " ] # the empty component
    [ "$(c fs cat ':/data/x/%~/y')" = 'x//y' ]
}

# bats test_tags=long
@test "a listing of many pages survives kill -9 of the master, and the store gets no second request" {
    s3_start bucket
    s3_fill_empty bucket many/ 3500
    put many/sub/deep
    cluster
    c mount s3://bucket :/data "${s3_params[@]}"
    [ "$(names :/data/many | wc -w)" -eq 3501 ]
    pid=$(pgrep -f "cv-master.*$CLUSTER")
    kill -9 "$pid"
    until_ok 5 eval "! kill -0 $pid 2>/dev/null"
    cluster_start
    s3_stop
    [ "$(names :/data/many | wc -w)" -eq 3501 ]
    run -1 c fs stat :/data/many/missing
    has ENOENT
    CLUSTER_TIMEOUT=16s run -1 c fs stat :/data/many/sub/deep # nobody has looked there
    has "CV_UFS_FAILED"
    run -0 c mount
    has "127.0.0.1:$s3_port"
    s3_restart
    [ "$(c fs cat :/data/many/sub/deep)" = many/sub/deep ]
}
