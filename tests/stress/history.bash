# Random operations with write-back, while servers are stopped and killed. `load history` after `load ../system/writeback`.

random_operations() { # COUNT KINDS_OF_FAILURES KIND OPTION...
    local failures=0 until
    echo "SEED=${SEED:=1}"
    s3_start data
    s3_proxy --meter
    s3_params[1]=endpoint=$s3_proxy_endpoint
    up --masters 3
    set_master session_timeout_ms 15s # each leader lives long enough to end dead sessions
    attach --param fence=3s "${@:4}"
    mkdir reference
    ls m
    start twin "$CV_ROOT/tests/support/tools/model-twin" change reference m "$SEED" "${OPERATIONS:-$1}" --kind "$3" --without lock
    while alive twin; do
        until=$((SECONDS + 12))
        while alive twin && [ $SECONDS -lt $until ]; do sleep 0.2; done
        case $((failures++ % $2)) in
        0) kill_and_start "master$(leader_suffix)" ;;
        1) kill_and_start worker ;;
        2) s3_stop; s3_restart ;; # with TERM: this server writes an object and its metadata in several steps
        esac
        c free -r :/s >/dev/null 2>&1 || true
    done
    stop twin
    cat twin.log
    [ "$stopped" = 0 ]
    until_ok 120 is_equal
    until_ok 10 sql_is "select pending, (select count(*) from objects) from mounts" "0|0" "$(leader_suffix)"
    sql_is "pragma integrity_check" ok "$(leader_suffix)"
    count_is spared 0
    echo "# $failures failures; $(is_equal); $(c sync status --json | jq -c '.[0]')" >&3
    echo "# $(uploaded); open uploads: $("$CV_ROOT/tests/s3/s3-client" uploads data | wc -w)" >&3
}

# All attempts of one write carry the same tag. Parts have the tag of the request that began their upload.
uploaded() {
    awk -F '[ ?&]' '$1 == "takes" {
        if ($3 != "-") tag[$4] = $3
        write = tag[$4] $5
        sent += $2
        if ($2 > most[write]) { once += $2 - most[write]; most[write] = $2 }
    } END { printf "%.0f bytes sent, %.0f of them twice", sent, sent - once }' proxy.log
}

# A removed file that a killed worker had open keeps its object until that worker's session has ended.
# With ListR, rclone leaves out empty directories.
is_equal() {
    c sync flush >/dev/null && rm -rf copy && remote copy b:data copy && remote lsjson -R --disable ListR --metadata b:data >listing &&
        "$CV_ROOT/tests/support/tools/model-twin" compare reference m copy listing
}
