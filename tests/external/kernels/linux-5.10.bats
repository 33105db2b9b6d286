#!/usr/bin/env bats
# run-bats: 300 s, long, once

@test "Linux 5.10" {
    "$BATS_TEST_DIRNAME/boot" bullseye amd64 tour </dev/null 3>&-
}
