#!/usr/bin/env bats
# run-bats: 150 s, once
# The model check of tests/stress/model.bats on HDFS.
load ../../system/lib
load ../../system/stores
load hadoop
load ../../system/s3
load ../../system/writeback
load ../../stress/model

export MODEL_TIME_UNIT_NS=1000000

setup_file() {
    plain_cluster
    activate 0
}

fill_store() {
    local name
    from=("webhdfs://127.0.0.1:$TWO,127.0.0.1:$ONE/$kind" --param user="$ME" --param part_size=5MiB)
    mkdir -p reference/a/b reference/c
    put() { "$CV_TOOLS/cv-ufs" --param user="$ME" --attributes="$(stat -c %a:%u:%g:%Y000000000 "reference/$2")" "webhdfs://127.0.0.1:$ONE" "$1" "$kind/$2" "${@:3}"; }
    for name in '' a a/b c; do until_ok 20 put mkdir "$name"; done # a new NameNode is slow to answer
    for name in a/b/c a/d c/latest d; do
        seq "$((${#name} ** 5))" >"reference/$name"
        put put $name "reference/$name"
    done
}

compare_store() {
    rm -rf copy && "$BATS_TEST_DIRNAME/download" "http://127.0.0.1:$ONE/webhdfs/v1/$kind" "$ME" copy && twin compare reference m,m2 copy
}

@test "mode fs on HDFS" {
    with_store fs hdfs --mode fs
}

@test "--rw on HDFS" {
    with_store rw hdfs --rw --param max_staleness=1s
}
