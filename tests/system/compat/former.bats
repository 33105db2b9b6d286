#!/usr/bin/env bats
# The stored record of a worker that a restore has removed. tests/compat/makers/make-former made the cluster.
# run-bats: 5 s, once
load ../lib
load ../../compat/cluster

@test "a stored former worker is not listed, and cv node remove finds it once" {
    needs_root "its directories are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/former.tar.xz"
    config
    up
    run -0 c node list --json
    lacks "$(cat former)"
    run -0 c node remove --force "$(cat former)"
    has "is removed already"
    run -1 c node remove --force "$(cat former)"
}
