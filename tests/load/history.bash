# Random operations with write-back, while servers are stopped and killed. `load history` after `load ../bats/writeback`.

random_operations() { # COUNT KINDS_OF_FAILURES KIND OPTION...
    local failures=0 until port
    echo "SEED=${SEED:=1}"
    s3_start data
    port=$(free_port)
    start relay "$CV_ROOT/tests/s3/count-twice" "$port" "$s3_port"
    until_ok 20 grep -q ready relay.log
    s3_params[1]=endpoint=http://127.0.0.1:$port
    up --masters 3
    set_master session_timeout_ms 15s # each leader lives long enough to end dead sessions
    attach --param fence=3s "${@:4}"
    mkdir reference
    ls m
    start twin "$CV_ROOT/tests/tools/model-twin" change reference m "$SEED" "${OPERATIONS:-$1}" --kind "$3" --without lock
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
    stop relay
    echo "# $(tail -n 1 relay.log); open uploads: $("$CV_ROOT/tests/s3/s3-client" uploads data | wc -w)" >&3
}

# A removed file that a killed worker had open keeps its object until that worker's session has ended.
# With ListR, rclone leaves out empty directories.
is_equal() {
    c sync flush >/dev/null && rm -rf copy && remote copy b:data copy && remote lsjson -R --disable ListR --metadata b:data >listing &&
        "$CV_ROOT/tests/tools/model-twin" compare reference m copy listing
}
