#!/usr/bin/env bats
# run-bats: 300 s, long, once

@test "Linux 6.12" {
    "$BATS_TEST_DIRNAME/boot" trixie amd64 tour </dev/null 3>&-
}
