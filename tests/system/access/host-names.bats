#!/usr/bin/env bats
# Clients reach a daemon by any address of its name.
# run-bats: 6 s, unshare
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

@test "clients and cv doctor go on to the next address if the first is silent" {
    needs_root "to replace /etc/hosts"
    cluster_start --capacity 64MiB
    port=$(c node list --json | jq -r '.[] | select(.role == "master").address | split(":")[-1]')
    start silent python3 -c 'import signal, socket, sys
server = socket.create_server(("::1", int(sys.argv[1])), family=socket.AF_INET6, backlog=0)
first = socket.create_connection(server.getsockname()[:2])  # with a full backlog the kernel drops further attempts
print("ready", flush=True)
signal.pause()' "$port"
    until_ok 10 grep -q ready silent.log
    printf '%s meta.test\n' ::1 127.0.0.1 >hosts
    cv_by_name() {
        CURVINE_KEY_FILE=$CLUSTER/cluster.key unshare --mount sh -c 'mount --bind hosts /etc/hosts && exec "$@"' - cv --cluster "meta.test:$port" "$@"
    }
    cv_by_name --timeout 20s fs ls :/
    run -3 cv_by_name doctor network # only the worker lacks the name
    has "from worker"
    has "3 paths work"
}
