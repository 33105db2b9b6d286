#!/usr/bin/env bats
# A mount and the gateway change the same object of a bucket.
# run-bats: 30 s
load ../lib
load ../s3
load ../gateway

setup_file() {
    s3_install
}

check() { # CASE OPTION...
    s3_start data
    attach "${@:2}"
    mount_data
    attached "$1"
}

@test "tags for unsaved content do not cost the object its headers" {
    check unsaved_tags --mode fs
}
