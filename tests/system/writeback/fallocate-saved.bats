#!/usr/bin/env bats
# fallocate on files whose content is in a bucket.
# run-bats: 11 s
load ../lib
load ../s3
load ../writeback

@test "fallocate works on a saved file, cached or not, and the store gets the result" {
    up
    mkdir store
    c mount --mode fs "file://$PWD/store" :/s
    c mount :/s m
    head -c 5000000 /dev/urandom >good
    cp good m/f
    for how in "-p -o 8192 -l 4096" "-p -o 900000 -l 2500000" "-z -o 4000000 -l 1100000" "-l 7M" "-l 1M"; do
        saved
        [[ $how == *8192* ]] || c free :/s/f
        # shellcheck disable=SC2086
        fallocate $how m/f
        # shellcheck disable=SC2086
        fallocate $how good 2>/dev/null || dd if=/dev/zero of=good bs=100000 seek=40 count=11 conv=notrunc # tmpfs has no -z
        cmp good m/f
    done
    saved
    cmp good store/f
}
