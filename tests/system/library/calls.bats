#!/usr/bin/env bats
# libcurvine as programs and SDKs use it, against one local cluster. tests/support/tools/cv_library.c has the cases.
# run-bats: 30 s
load ../lib
load ../s3

LIB=${CV_BIN%/bin}/lib

setup_file() {
    s3_install
    cluster_new
    export CLUSTER
    cluster_start --capacity 512MiB
}

teardown_file() {
    cluster_remove
}

library() { CURVINE_CONFIG=$CLUSTER/curvine.yaml "$CV_TOOLS/cv-library" "$@"; }

# CASE FEATURES...: once for each, in a new directory. 1: cached names, 2: gathered writes, 4: own directories.
each() {
    local features
    for features in "${@:2}"; do
        c fs mkdir ":/$BATS_TEST_NUMBER-$1-$features"
        library "$1" "/$BATS_TEST_NUMBER-$1-$features" "$features"
    done
}

@test "in a forked child, inherited handles fail at once, hold no socket, and do not harm the parent" {
    each fork 0 7
    CV_LOOP=epoll each fork 3
}

@test "a reader of one state fails after an overwrite or a truncation, but not after an append or a rename" {
    each one-state 0 3
}

@test "cv fs cat fails if the file is truncated while it reads" {
    head -c 20M /dev/urandom >big
    c fs put big :/cut
    { c fs cat :/cut 2>said || true; } | { head -c 1 && c fs truncate --size 1 :/cut && cat; } >/dev/null
    grep 'overwritten or truncated' said
}

@test "without addresses the library finds the cluster where cv finds it" {
    run -0 cv --version
    version=$output
    run -0 library version / 0
    [ "$output" = "$version" ]
    # An installed configuration would come before the local cluster.
    if [ ! -e /etc/curvine/curvine.yaml ]; then
        CURVINE_LOCAL=$CLUSTER run -0 "$CV_TOOLS/cv-library" version / 0
    fi
    printf 'cluster:\n  masters: ["unix:%s/run/master.sock"]\n  of_a_later_version: 1\nlater:\n  a: [1]\n' "$CLUSTER" >host.yaml
    touch curvine.yaml
    CURVINE_CONFIG=$PWD/curvine.yaml run -0 "$CV_TOOLS/cv-library" version / 0
    printf 'cluster:\n  masters: ["host:port"]\n' >curvine.yaml
    CURVINE_CONFIG=$PWD/curvine.yaml run -1 "$CV_TOOLS/cv-library" version / 0
    has "curvine.yaml:2: cluster.masters: 'host:port' is not allowed"
    CURVINE_MASTERS=unix:$CLUSTER/run/master.sock CURVINE_CONFIG=$PWD/curvine.yaml run -0 "$CV_TOOLS/cv-library" version / 0
}

@test "requests by path give the same results with all features, and with tiny caches" {
    each paths 0 1 7
    CV_TEST_BOUNDS=least each paths 5
}

@test "listings resume after any name; trees are counted and removed" {
    each trees 0 7
}

@test "removing a tree does not reach into an attachment" {
    mkdir -p store/inner
    touch store/kept store/inner/x
    c fs mkdir -p :/around/above
    c mount "file://$PWD/store" :/around/above/bucket --rw
    library attachment-stays /around 0
    [ "$(ls store)" = kept ]
}

@test "a request by path has its caller's rights, also for cached names and opens" {
    needs_root "only root may ask for others"
    each callers 0 1 7
}

@test "cached names save requests to the master, and show every change" {
    each cache 1 7
}

@test "changes in own directories travel together, and close waits for them" {
    each own 4 6
}

@test "requests end in a queue with an eventfd, also when they are cancelled" {
    each queue 0 7
}

@test "a published file appears whole, also in buckets" {
    each publish 0 7
    mkdir rw fs
    c mount "file://$PWD/rw" :/rw --rw
    library publish /rw 3
    [ "$(ls -A rw)" = f ]
    [ "$(cat rw/f)" = "the last" ]
    library no-condition /rw 0
    c mount "file://$PWD/fs" :/fs --mode fs --fsync bucket --param max_dirty_age=1s
    library publish /fs 3
    until_ok 30 grep -q "the last" fs/f
}

@test "writers that publish on a condition lose no update" {
    each condition 0
}

@test "a removal on a condition keeps a file that has changed" {
    each remove-same 0 7
}

@test "a request can remove and replace past the trash" {
    c mount --mode scratch :/scratch
    for features in 0 7; do
        c fs mkdir ":/scratch/$features"
        library no-trash "/scratch/$features" "$features"
    done
    run -0 c trash list :/scratch -o json
    [ "$(jq -r '.[].path' <<<"$output" | sed 's|.*/scratch/||' | sort | xargs)" = "0/d/trashed 7/d/trashed" ]
}

@test "a listing gives the ETags of objects, but none for a file with unsaved changes" {
    s3_start data
    s3_fill data f 20
    echo inner | s3_put data d/inner -
    c mount s3://data :/tagged --mode fs "${s3_params[@]}"
    c sync pause :/tagged
    echo changed >changed
    c fs put changed :/tagged/f000003
    run -0 library tags /tagged 0
    [ "${#lines[@]}" = 21 ]
    [ "${lines[0]}" = d= ]
    [ "${lines[4]}" = f000003= ]
    has "$(s3_get data f000019 | md5sum | cut -c1-32)"
}

@test "a range is copied" {
    each copy 0 7
}

@test "log lines go to the program's function" {
    printf 'cluster:\n  masters: ["host:port"]\n' >bad.yaml
    library log "$PWD/bad.yaml" 0 >given 2>printed
    grep -q '^level 0: .*bad.yaml:2: cluster.masters' given
    [ "$(grep -c 'bad.yaml:2' printed)" = 1 ]
}

@test "advice fetches a range and stops read-ahead; ranges have hosts" {
    mkdir cold
    head -c 16M /dev/urandom >cold/a
    c mount "file://$PWD/cold" :/cold
    run -0 library advice /cold 0
    [ "$output" = "missed 5" ]
}

@test "the example of docs/reference/library.md runs" {
    sed -n '/^```c$/,/^```$/{/^```/!p}' "$CV_ROOT/docs/reference/library.md" >example.c
    cc -std=c11 -Wall -Wextra -Werror -pedantic -I "$CV_ROOT/client" example.c -L "$LIB" -lcurvine -Wl,-rpath,"$LIB" -o example
    run -0 nm -D --undefined-only example
    has "curvine_open_sized@CURVINE_1"
    has "curvine_publish@CURVINE_2"
    for _ in new replaced; do
        CURVINE_CONFIG=$CLUSTER/curvine.yaml run -0 ./example
        has "/example: hello"
    done
}
