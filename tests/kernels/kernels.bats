#!/usr/bin/env bats
# Other kernels, emulated on an x86-64 host with Debian 12.
# run-bats: 1100 s, long, once

boot() { "$BATS_TEST_DIRNAME/boot" "$@" </dev/null 3>&-; }

@test "Linux 5.10" {
    boot bullseye amd64 tour
}

@test "Linux 6.1" {
    boot bookworm amd64 tour
}

@test "Linux 6.12" {
    boot trixie amd64 tour
}

@test "RDMA by Soft-RoCE" {
    boot bookworm amd64 rdma
}
