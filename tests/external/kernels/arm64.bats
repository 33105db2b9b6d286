#!/usr/bin/env bats
# run-bats: 900 s, long, once

@test "arm64" {
    "$BATS_TEST_DIRNAME/boot" bookworm arm64 tour </dev/null 3>&-
}
