#!/usr/bin/env bats
# run-bats: 300 s, long, once

@test "RDMA by Soft-RoCE" {
    "$BATS_TEST_DIRNAME/boot" bookworm amd64 rdma </dev/null 3>&-
}
