#!/usr/bin/env bats
# run-bats: 900 s, long, once

@test "pages of 64 KiB" {
    "$BATS_TEST_DIRNAME/boot" bookworm ppc64el tour </dev/null 3>&-
}
