#!/usr/bin/env bats
# A mount and the gateway change the same object of a bucket.
# run-bats: 40 s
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

@test "a copy of unsaved content gets the headers and tags that its source inherits" {
    check unsaved_source --mode fs
}

@test "new content keeps the headers of a PUT or copy that the bucket has not got yet" {
    s3_start data
    attach --mode fs
    mount_data
    CV_TOOLS=$CV_TOOLS CURVINE_CONFIG=$CLUSTER/curvine.yaml attached unsent_headers
}

@test "while the bucket refuses requests for the headers, cached bytes are served but not copied" {
    s3_start data
    echo old | s3_put data f -
    attach --mode fs
    c load :/data/f
    s3_proxy --method HEAD --path data/f --count 9999 --status 403 --code AccessDenied
    s3_params[1]=endpoint=$s3_proxy_endpoint
    c mount update :/data "${s3_params[@]}"
    attached undescribed_source
}

@test "a copy brings back no removed extended attribute, and no old value" {
    check copied_xattrs --mode fs
}

@test "with --rw, a copy brings back no removed extended attribute, and no old value" {
    check copied_xattrs --rw
}

@test "a rename by way of a staging key brings back no removed extended attribute, and no old value" {
    check swapped_xattrs --mode fs
}
