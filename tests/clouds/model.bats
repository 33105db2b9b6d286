#!/usr/bin/env bats
# run-bats: 400 s, once
# The model check of tests/stress/model.bats on each cloud. The maker's SDK reads the bucket.
load ../system/lib
load ../system/s3
load ../system/writeback
load ../stress/model
load clouds

# Unlike the reference's, a directory without an object shows its parent's owner, and goes when the gateway deletes its last key.
# Neither happens to "a", since a move records its owner. But in a hierarchical namespace it would be an object without one.
fill_store() {
    local name
    cloud "$store"
    from=("$uri" "${params[@]}" --param part_size=5MiB)
    mkdir -p reference/a/b reference/c
    put() { "$CV_TOOLS/cv-ufs" "${params[@]}" --attributes="$(stat -c %a:%u:%g:%Y000000000 "reference/$2")" "$uri" "$@"; }
    [ "$store" != hns ] || put mkdir a
    for name in a/b c; do put mkdir $name; done
    for name in a/b/c a/d c/latest d; do
        seq "$((${#name} ** 5))" >"reference/$name"
        put put $name "reference/$name"
    done
}

compare_store() {
    rm -rf copy && sdk download copy >listing && twin compare reference m,m2 copy listing
}

@test "mode fs on Azure" {
    with_store fs azurite --mode fs
}

@test "--rw on Azure" {
    with_store rw az --rw --param max_staleness=1s
}

@test "mode fs on a hierarchical namespace" {
    with_store fs hns --mode fs
}

@test "--rw on a hierarchical namespace" {
    with_store rw hns --rw --param max_staleness=1s
}

@test "mode fs on Google" {
    with_store fs fake-gcs --mode fs
}

@test "--rw on Google" {
    with_store rw gs --rw --param max_staleness=1s
}

@test "mode fs on Alibaba" {
    with_store fs oss --mode fs
}

@test "--rw on Alibaba" {
    with_store rw oss --rw --param max_staleness=1s
}
