# A cluster for each test, with mounts that stand for hosts: `load own-cluster` after `load lib`.
#
#   up [OPTIONS]             cv local up, in $CLUSTER
#   set_master NAME VALUE    give its masters an option, and start it again
#   host NAME [OPTIONS]      mount it at $CLUSTER/NAME; the process is NAME
#   c ARGS                   cv of this cluster
#   pid_of DAEMON            master, journal-2 ...

setup() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
    CLUSTER=$(mktemp -d "$CV_TMP"/cv-own-XXXXXX)
    hosts=()
}

teardown() {
    local name
    [ -n "${CLUSTER:-}" ] || return 0
    cd "$BATS_TEST_TMPDIR" || return 1
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 12 ./*.log "$CLUSTER"/log/*master* || true
    [ -z "${frozen:-}" ] || kill -CONT "$frozen" || true
    for name in "${hosts[@]}"; do
        [ -z "${started[$name]:-}" ] || end_process "${started[$name]}"
        fusermount3 -uz "$CLUSTER/$name" || true
    done
    end_started
    cv local down --dir "$CLUSTER" 3>&- || true
    rm -rf "$CLUSTER"
}

c() {
    cv --dir "$CLUSTER" "$@"
}

up() {
    cv local up --dir "$CLUSTER" "$@" 3>&-
}

set_master() {
    cv local down --dir "$CLUSTER"
    sed -i "s/^master:.*/&\n  $1: $2/" "$CLUSTER"/*.yaml
    up
}

host() {
    mkdir "$CLUSTER/$1"
    hosts+=("$1")
    start "$1" cv-fuse -c "$CLUSTER/curvine.yaml" "${@:2}" :/ "$CLUSTER/$1"
    until_ok 20 grep -q ': ready$' "$1.log"
}

pid_of() {
    cv local status --dir "$CLUSTER" -o json | jq -r ".[] | select(.daemon == \"cv-$1\") | .pid // empty"
}
