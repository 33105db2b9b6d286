#!/usr/bin/env bats
# Whole objects go to a bucket that others write, too.
# run-bats: 45 s
load ../lib
load ../mock
load ../s3
load ../gateway

setup_file() {
    s3_install
}

@test "the bucket judges conditions, links and exclusive renames, also with last-wins" {
    s3_start data
    attach --rw --conflict last-wins
    attached conditions
    mount_data
    attached exclusive
    attached rights
}

@test "a refused PUT leaves nothing" {
    s3_start data
    s3_proxy --method PUT --path locked/ --count 9999 --status 403 --code AccessDenied
    attach --rw
    attached refused
    until_ok 30 nothing_is_pending
}

@test "in mode fs, a PUT is refused if its metadata could not be uploaded" {
    s3_start data
    attach --mode fs
    attached much_metadata
}

@test "a commit whose response is lost succeeds" {
    s3_start data
    s3_proxy --method PUT --path commit --lose
    attach --rw
    attached commit 200
}

@test "a store that ignores conditions gets none" {
    s3_start_any data
    s3_proxy --count 9999 --ignore-conditions
    attach --rw --param conditions=none
    attached commit 501
}

@test "a PUT is one PUT, parts are stored once, and the store makes copies" {
    s3_start data
    s3_proxy --count 0 --status 503
    attach --rw
    attached cost
}

@test "a new partition costs no HEAD for each older one" {
    s3_start data
    s3_proxy --count 0
    attach --rw --param max_staleness=1h
    attached partitions
}

@test "in mode fs an ETag outlasts the upload, and headers arrive" {
    s3_start data
    attach --mode fs
    attached etag
}

@test "class, encryption and odd keys are the same from both sides" {
    mock_start s3
    attach --rw
    key=$(c auth add as-root) # only such a key may write "a//b"
    AWS_ACCESS_KEY_ID=${key%%:*} AWS_SECRET_ACCESS_KEY=${key#*:} attached storage
}
