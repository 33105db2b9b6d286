#!/usr/bin/env bats
# What tests/compat/makers/make-links stored opens with the programs of today.
# run-bats: 2 s, once
load ../lib
load ../../compat/cluster

@test "the stored copies of a linked file still know each other" {
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/links.tar.xz"
    config
    up
    run -1 c fs truncate --size 0 :/back/second
    has "Too many links"
    c fs rm :/back/first
    c fs truncate --size 0 :/back/second
    c fsck
}
