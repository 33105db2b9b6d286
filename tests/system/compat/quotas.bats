#!/usr/bin/env bats
# What tests/compat/makers/make-level8-quotas stored opens with the programs of today.
# run-bats: 5 s, once
load ../lib
load ../../compat/cluster

@test "a cluster of feature level 8 opens with its quotas" {
    needs_root "its files are root's"
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level8-quotas.tar.xz"
    "$CV_TOOLS/cv-rows" master/rows $CLUSTER
    config
    up
    for name in flushed logged; do
        c quota get ":/$name" --json | jq -e '[.bytes_limit, .bytes_used, .files_limit, .files_used] == [1048576, 13893, 10, 2]'
        c quota get ":/$name/inner" --json | jq -e '[.bytes_used, .files_used] == [13893, 1]'
        run -1 c fs put - ":/$name/large" < <(head -c 2M /dev/zero)
        has "Disk quota exceeded"
    done
    c quota check
}
