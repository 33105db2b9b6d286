# A cluster with a mount, for one test under load. `load cluster` after `load ../system/lib`.
#
#   cluster_begin NAME          directory of the test, a place for the cluster; cv-oracle and its like in PATH
#   cluster_up [OPTION...]      start what does not run; :/ mounted at ./mnt if there is such a directory
#   cluster_end                 unmount, stop, remove; the ends of the logs when the test failed
#   masters                     the addresses of all masters, for --masters
#   whole                       whether everybody is up and follows the leader
#   needs_fuse                  skip the test where nothing can be mounted
#   metric NAME                 a counter of the worker

cluster_begin() {
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    PATH=$CV_ROOT/build/tools:$PATH
    CLUSTER=$(mktemp -d "${CLUSTER_IN:-/tmp}/cv-$1-XXXXXX")
}

cluster_up() {
    cluster_start "$@"
    if [ -d mnt ] && ! mountpoint -q mnt; then
        cv --dir "$CLUSTER" mount :/ "$PWD/mnt" 3>&-
    fi
}

cluster_end() {
    local name
    [ -n "${CLUSTER:-}" ] || return 0
    for name in "${!started[@]}"; do
        end_process "${started[$name]}"
    done
    mountpoint -q mnt 2>/dev/null && cv --dir "$CLUSTER" umount --force mnt 3>&- || true
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 20 "$CLUSTER"/log/* *.log 2>/dev/null || true
    cluster_remove
}

masters() {
    awk '/^ *masters:/ { gsub(/[] "[]|masters:/, ""); print }' "$CLUSTER/curvine.yaml"
}

whole() {
    [ "$(c cluster status -o json | jq -r .status)" = OK ]
}

needs_fuse() {
    [ -c /dev/fuse ] || skip "no /dev/fuse"
}

metric() { worker_metric "curvine_worker_$1_total"; }
