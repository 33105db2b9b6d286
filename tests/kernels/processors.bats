#!/usr/bin/env bats
# Other processors, emulated on an x86-64 host with Debian 12.
# run-bats: 1100 s, long, once

boot() { "$BATS_TEST_DIRNAME/boot" "$@" </dev/null 3>&-; }

@test "arm64" {
    boot bookworm arm64 tour
}

@test "pages of 64 KiB" {
    boot bookworm ppc64el tour
}
