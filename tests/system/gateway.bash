# A cluster with a gateway for each test: `load gateway` after `load lib`.
#
#   up [OPTIONS]             cv local up --gateway in $CLUSTER; exports what its clients need
#   set_gateway NAME VALUE   give the gateway an option, and start it again
#   cases NAME [ARGUMENTS]   run one of tests/external/gateway/cases
#   attach OPTIONS           after `load s3`: the bucket "data" at :/data, through the proxy if there is one
#   attached NAME [ARGUMENTS]   run one of tests/external/gateway/attached

setup() {
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
    cluster_new
    export CV="cv --dir $CLUSTER" PYTHONDONTWRITEBYTECODE=1
}

teardown() {
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 12 "$CLUSTER"/log/gateway.log ./*.log || true
    [ ! -d m ] || fusermount3 -uz m || true
    end_started
    [ ! -d "$CLUSTER/2" ] || cv local down --force --dir "$CLUSTER/2" 3>&- || true
    cluster_remove
}

up() {
    cluster_start --gateway --capacity 1GiB "$@" >exports 2>up.log
    # shellcheck disable=SC1091
    . ./exports
    METRICS=http://127.0.0.1:$(awk '$1 == "http_port:" { print $2 }' "$CLUSTER/gateway.yaml")/metrics
    export METRICS
}

set_gateway() {
    local pid
    pid=$(pid_of gateway)
    kill "$pid"
    tail --pid="$pid" -s 0.05 -f /dev/null
    echo "  $1: $2" >>"$CLUSTER/gateway.yaml"
    cluster_start
}

cases() {
    "$CV_ROOT/tests/external/gateway/cases" "$@" 3>&-
}

attach() {
    [ -e exports ] || up
    [ -z "${s3_proxy_endpoint:-}" ] || s3_params[1]=endpoint=$s3_proxy_endpoint
    c mount s3://data :/data "${s3_params[@]}" "$@"
}

mount_data() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir m
    c mount :/data m
}

attached() {
    "$CV_ROOT/tests/external/gateway/attached" "$@" 3>&-
}

nothing_is_pending() {
    [ "$(c sync status --json | jq '.[0].pending')" = 0 ]
}
