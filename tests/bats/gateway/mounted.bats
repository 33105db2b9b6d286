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

@test "a copy brings back no removed extended attribute, and no old value" {
    check copied_xattrs --mode fs
}

@test "nor with --rw" {
    check copied_xattrs --rw
}

@test "nor does a rename by way of a staging key" {
    check swapped_xattrs --mode fs
}
