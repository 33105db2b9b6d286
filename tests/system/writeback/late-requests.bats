#!/usr/bin/env bats
# The store answers a request with an error, or not at all, and executes it later.
# run-bats: 45 s
load ../lib
load ../s3
load ../writeback

attach_late() { # MODE METHOD FAULT...
    s3_start data
    s3_proxy --method "$2" --path /data/model --executes-after 3 "${@:3}"
    s3_params=("${s3_params[@]/$s3_endpoint/$s3_proxy_endpoint}")
    attach "$1" --param fence=4s
    [ "$1" = --rw ] || c trash keep :/s 0
    head -c 300K /dev/urandom >good
}

has_landed() {
    until_ok 20 grep -q executed proxy.log
    saved
}

renamed_and_back() {
    cp good m/model
    saved
    mv m/model m/backup
    until_ok 20 grep -q hurt proxy.log
    mv m/backup m/model
    has_landed
    keys_are model
    s3_get data model | cmp - good
}

@test "in mode fs, a DELETE that got 504 does not destroy the file that returns to its key" {
    attach_late --mode=fs DELETE --status 504
    renamed_and_back
}

@test "with --rw, a DELETE that libcurl has repeated by itself does not destroy the file that returns to its key" {
    attach_late --rw DELETE --reset
    renamed_and_back
}

@test "a late PUT does not bring a removed file back" {
    attach_late --rw PUT --status 500
    cp good m/model
    rm m/model
    has_landed
    keys_are ""
}

@test "a late PUT does not bring a removed file back when another file has taken the key meanwhile" {
    attach_late --rw PUT --status 502
    cp good m/model
    echo next >m/next
    mv m/next m/model
    rm m/model
    has_landed
    keys_are ""
}
