# For tests of jobs: `load jobs` after `load lib`. Each test makes its own cluster. No test depends on speed: a job that has to stay
# in the middle runs under a limit with which its large files would take minutes.
#
#   jobs_up [OPTION...]      a new cluster
#   worker_up NAME           a further worker, or the same again
#   job ID FILTER            jq over cv jobs show
#   job_is ID CONDITION      for until_ok
#   make_files               src/ with $files files of $bytes bytes; the small ones come first

teardown() {
    end_started
    [ -n "$BATS_TEST_COMPLETED" ] || { c --timeout 5s jobs list -o wide; tail -n 12 ./*.log "$CLUSTER"/log/*worker*; } || true
    cluster_remove
}

jobs_up() {
    cluster_new
    cluster_start --capacity "${CAPACITY:-1GiB}" "$@" >up.log 2>&1
}

workers_are() {
    [ "$(c node list -o json | jq '[.[] | select(.role == "worker" and .state == "up")] | length')" = "$1" ]
}

worker_up() {
    local options=(--config "$CLUSTER/curvine-$1.yaml")
    if [ ! -d "$CLUSTER/$1" ]; then
        mkdir "$CLUSTER/$1"
        awk '/^[a-z]/ { keep = /^cluster:/ } keep' "$CLUSTER/curvine.yaml" >"${options[1]}"
        printf '%s\n' worker: "  dirs: [\"[SSD:${CAPACITY:-1GiB}]$CLUSTER/$1\"]" "  listen: 127.0.0.1" "  port: $(free_port)" \
            "  http_port: 0" "  reserve_bytes: 1MiB" "  socket: $CLUSTER/run/$1.sock" >>"${options[1]}"
        cv-worker "${options[@]}" format --cluster "$(c cluster status -o json | jq -r .cluster)"
    fi
    start "$1" cv-worker "${options[@]}"
}

kill_leader() {
    local n
    n=$(c node list -o json | jq -r '[.[] | select(.role == "master").state] | index("leading") + 1')
    [ "$n" = 1 ] && n= || n=-$n
    kill -9 "$(pid_of "master$n")" "$(pid_of "journal$n")"
}

job() {
    c jobs show "$1" -o json | jq -rc "$2"
}

job_is() {
    [ "$(job "$1" "$2")" = true ]
}

make_files() {
    local i
    mkdir -p src/a/deep src/a-b src/z
    for i in $(seq 10); do printf '%100s' "$i" | tee "src/a/$i.txt" "src/a/deep/$i.jpg" >"src/a-b/$i.txt"; done
    echo beside >src/a.txt
    : >src/empty
    for i in 1 2 3; do head -c 3M /dev/urandom >src/z/$i; done
    files=35 bytes=$((3007 + 9 * 1048576))
}

# Of a command that starts a job: [files, bytes, failed].
counts() {
    c "$@" -o json | jq -c 'select(.event == "done") | [.files, .bytes, .failed]'
}
