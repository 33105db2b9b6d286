#!/usr/bin/env bats
# A stored cluster with scratch space that evicts, and with one commit of hf://. Its endpoint was a mock on the loopback, which is gone.
# run-bats: 4 s
load ../lib
load ../../compat/cluster

@test "a stored commit is final, and stored scratch space goes on evicting" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/engines.tar.xz"
    config
    up
    run -0 c fs ls -R :/m
    has model.safetensors
    [ "$(c fs cat :/m/config.json)" = '{"version": 1}' ]
    [ "$(id -u)" = 0 ] || return 0 # the directory is root's
    head -c 600K /dev/zero | c fs put - :/kv/new
    until_ok 20 eval '[ "$(c fs ls :/kv --json | jq -r ".[].name")" = new ]'
}
