#!/usr/bin/env bats
# On a worker with two disks, file threads write what is fetched.
# run-bats: 5 s, unshare
load ../lib
load ../masters
load ../s3
load ../hosts

setup_file() { s3_install; }

@test "workers with two disks fetch once from the bucket and from each other, and keep it" {
    local name before size=$(((40 << 20) + 17))
    TIER=HDD found 2
    object big $size
    object small 5000
    for name in big small; do reads 0 $name; done
    cvc load --everywhere -r :/b
    [ "$(fetched)" = $((size + 5000)) ]
    before=$(total peer_bytes_total)
    [ "$before" = $((size + 5000)) ]
    for name in big small; do all_read $name 1 2; done
    [ "$(fetched)" = $((size + 5000)) ]
    [ "$(total peer_bytes_total)" = "$before" ]
    [ "$(total fill_failures_total)" = 0 ]
    [ "$(total damaged_chunks)" = 0 ]
}
