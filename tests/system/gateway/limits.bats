#!/usr/bin/env bats
# cv-gateway with clients that hold memory, and with requests that meet each other.
# run-bats: 55 s
load ../lib
load ../gateway

# bats test_tags=long
@test "XML and listings share a budget, of which a key gets half; GET, HEAD and DELETE keep no body" {
    up
    c fs mkdir :/b
    until_ok 20 eval 'c config set gateway.document_bytes=32MiB | grep "in effect in 1 of 1"'
    cases documents "$(pid_of gateway)"
}

@test "the kernel sends an object of many blocks" {
    printf 'master:\n  block_bytes: 1MiB\n' >"$CLUSTER/host.yaml"
    up
    c fs mkdir :/b
    TOKEN=$(c auth token local-s3) cases blocks
}

@test "the kernel sends a small object of a bucket" {
    up
    mkdir store
    cases cached store
}

@test "slow clients get no zeros when the worker punches what is being sent" {
    up
    c fs mkdir :/b
    cases punched "$CLUSTER/worker"
}

@test "a slow client gets no zeros when a cached object is truncated" {
    up
    mkdir store
    cases cached_cut store "$CLUSTER/worker"
}

@test "a directory that is PUT while its last key is deleted stays" {
    up
    c fs mkdir :/b
    cases pruning 200
}

@test "with --rw: a directory that is PUT stays, and the temporary names of a dead gateway go" {
    up
    mkdir store
    c mount "file://$PWD/store" :/b --rw
    cases leftovers store
    cases pruning 20
}

@test "WebHDFS: CONCAT is whole or nothing, and recursive calls do not follow a directory that becomes a symlink" {
    up
    c fs mkdir :/b
    TOKEN=$(c auth token local-s3)
    export TOKEN
    cases swapped "$CV_ROOT/build/lib/libcurvine.so" "unix:$CLUSTER/run/master.sock"
    cases concat
}
