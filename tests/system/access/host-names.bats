#!/usr/bin/env bats
# Clients reach a daemon by any address of its name.
# run-bats: 3 s, unshare
load ../lib
load ../gateway

@test "a client goes on to the next address of a master's name" {
    needs_root "to replace /etc/hosts"
    cluster_start --capacity 64MiB
    echo content | c fs put - :/file
    port=$(c node list --json | jq -r '.[] | select(.role == "master").address | split(":")[-1]')
    printf '%s meta.test\n' ::1 127.0.0.1 >hosts # the master does not listen on the first
    CURVINE_KEY_FILE=$CLUSTER/cluster.key run -0 unshare --mount sh -c 'mount --bind hosts /etc/hosts && exec "$@"' - \
        cv --cluster "meta.test:$port" --timeout 10s fs cat :/file
    has content
}
