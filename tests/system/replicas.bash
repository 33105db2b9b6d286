# A local cluster whose workers count as hosts, for the tests of replicas and of the scrub. Workers have the numbers 1 to N.
#
#   cluster N [LINE...]   make and start it; the lines go into the section master
#   kill_worker N         kill -9; cluster_start starts it again
#   holders PATH          the numbers of the workers that have its first block in sync
#   repaired              wait until nothing needs repair
#   each_alone N CMD...   run CMD once for each of N workers, with that worker dead

cluster() {
    local lines=('worker_heartbeat_ms: 100ms' 'lease_ms: 500ms' 'block_bytes: 2MiB' "${@:2}")
    WORKERS=$1
    cluster_new
    cluster_start --workers "$1" --capacity 256MiB >up.log 2>&1
    c local down 2>>up.log
    sed -i "s/^master:/&$(printf '\\n  %s' "${lines[@]}")/" "$CLUSTER/curvine.yaml"
    cluster_start >>up.log 2>&1
}

teardown() {
    exec 7>&- 8>&-
    end_started
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 8 "$CLUSTER"/log/{master,worker,fuse}*.log || true
    cluster_remove
}

name_of() { if [ "$1" = 1 ]; then echo worker; else echo "worker-$1"; fi; }
dir_of() { echo "$CLUSTER/$(name_of "$1")"; }
worker_pid() { pid_of "$(name_of "$1")"; }
id_of() { sed -n '/ listening on /{s/.* worker \([0-9a-f]*\) listening .*/\1/p;q}' "$CLUSTER/log/$(name_of "$1").log"; }
kill_worker() { kill_daemon "$(name_of "$1")"; }

holders() {
    local n ids
    ids=$(c fs blocks "$1" --json | jq -r '.[] | select(.block == 0 and .state != "stale").worker')
    for n in $(seq "$WORKERS"); do [[ $ids != *"$(id_of "$n")"* ]] || echo "$n"; done | xargs
}

is_repaired() { c scrub status --json | tee /dev/stderr | jq -ne 'input.repair == "idle"'; }
repaired() { until_ok 30 is_repaired; }

each_alone() {
    local n
    for n in $(seq "$1"); do
        kill_worker "$n"
        "${@:2}"
        cluster_start 2>/dev/null
    done
}

make_files() {
    local size
    mkdir in
    for size in 5000 70001 2097152 5000003; do head -c $size /dev/urandom >in/$size; done
}

all_is_there() { rm -rf out && c fs get -r "${1:-:/in}" out && diff -r in out; }
health_has() { { c health --json || true; } | tee /dev/stderr | jq -ne --arg code "$1" 'any(input[]; .code == $code)'; }
