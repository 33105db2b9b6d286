#!/usr/bin/env bats
# run-bats: 300 s, long, once

@test "Linux 6.1" {
    "$BATS_TEST_DIRNAME/boot" bookworm amd64 tour </dev/null 3>&-
}
