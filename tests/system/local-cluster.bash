# The one helper that starts and ends a cluster of "cv local up". lib.bash loads it.
# The cluster lies in $CLUSTER, or else in ./c. A DAEMON is master, journal, worker, gateway, master-2 and so on.
#
#   cluster_new                set $CLUSTER to a new directory, whose name is short enough for unix sockets
#   cluster_start [OPTION...]  make the cluster, or start what does not run
#   cluster_stop               for a teardown: end its mounts and daemons, whatever their state
#   cluster_remove             that, and delete $CLUSTER
#   c ARG...                   cv of this cluster; $CLUSTER_TIMEOUT, if set, is its --timeout
#   pid_of DAEMON              prints nothing if it does not run
#   kill_daemon DAEMON         kill -9, and wait until it is gone
#   kill_and_start DAEMON
#   leading_master             1, 2 or 3; fails while a new leader is taking over
#   leader_suffix              waits for it, and prints the end of its daemons' names: nothing, "-2" or "-3"
#   set_master NAME VALUE      give all masters an option, and start the cluster again
#   await_heartbeats PORT...   of the workers with these http ports

cluster_new() {
    CLUSTER=$(mktemp -d "$CV_TMP"/cv-bats-XXXXXX)
}

# Until new workers know each other, two of them may fetch the same data. Tests count such requests, so we wait for that.
# shellcheck disable=SC2120
cluster_start() {
    local ports
    cv local up --dir "${CLUSTER:-c}" "$@" 3>&- || return
    [[ $* == *--workers* ]] || return 0
    mapfile -t ports < <(http_ports worker "${CLUSTER:-c}"/*.yaml)
    [ "${#ports[@]}" = 1 ] || await_heartbeats "${ports[@]}"
}

cluster_stop() {
    cv local down --force --dir "${CLUSTER:-c}" 3>&- || true
}

cluster_remove() {
    [ -n "${CLUSTER:-}" ] || return 0
    cluster_stop
    rm -rf --one-file-system "$CLUSTER"
}

c() {
    cv --dir "${CLUSTER:-c}" ${CLUSTER_TIMEOUT:+--timeout "$CLUSTER_TIMEOUT"} "$@" 3>&-
}

pid_of() {
    cv local status --dir "${CLUSTER:-c}" --json | jq -r ".[] | select(.daemon == \"cv-$1\") | .pid // empty"
}

gone() { # PID
    ! kill -0 "$1" 2>/dev/null
}

kill_daemon() {
    local pid
    pid=$(pid_of "$1")
    kill -9 "$pid"
    tail --pid="$pid" -s 0.02 -f /dev/null
}

kill_and_start() {
    kill_daemon "$1"
    cluster_start
}

leading_master() {
    c node list --json |
        jq -ne '[input[] | select(.role == "master").state] | index("leading") | if . then . + 1 else false end'
}

leader_suffix() {
    local n
    n=$(answer_of 20 leading_master) || return
    [ "$n" = 1 ] || echo "-$n"
}

has_beaten() { # PORT COUNT
    [ "$(metric_at "$1" curvine_worker_heartbeats_total)" -ge "$2" ]
}

# After two more heartbeats each worker knows the latest workers and attachments, or has asked for them.
await_heartbeats() { # PORT...
    local port beats=()
    for port; do beats[port]=$(answer_of 20 metric_at "$port" curvine_worker_heartbeats_total); done
    for port; do until_ok 20 has_beaten "$port" $((beats[port] + 2)); done
}

set_master() {
    cv local down --dir "${CLUSTER:-c}"
    sed -i "s/^master:.*/&\n  $1: $2/" "${CLUSTER:-c}"/*.yaml
    cluster_start
}
