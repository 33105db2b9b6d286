#!/usr/bin/env bats
# No cost grows faster than its job. growth/__init__.py lists the choices.
# run-bats: 900 s, memory, alone
load ../system/lib
load ../system/growth

@test "simulated workers and mounts send all that real ones send" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    growth --simulation
}

@test "no cost grows faster than its job, with the cluster key or with a team's key" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    growth
}
