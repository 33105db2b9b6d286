#!/usr/bin/env bats
# A temporary worker, the Hub's records and a trash in the cache, as stored. tests/compat/makers/make-temporary made the cluster.
# run-bats: 15 s, once
load ../lib
load ../hub
load ../../compat/cluster

unpack() {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/temporary.tar.xz"
    config
}

@test "the stored record of a commit needs no Hub, and the trash stays in the cache" {
    needs_root "the stored attachments are root's"
    unpack
    up
    [ "$(c fs cat ":/hub/.records/models--org--m@$(commit_of 1)" | jq -r .pipeline_tag)" = fill-mask ]
    run -0 c trash keep :/back 1h
    has "the store now keeps removed files"
}

# bats test_tags=long
@test "a stored temporary worker is forgotten when another one takes its place" {
    unpack
    rm -r worker
    mkdir worker
    cv-worker --config curvine.yaml format --cluster $CLUSTER
    up
    until_ok 60 grep "it is forgotten" master.log
}
