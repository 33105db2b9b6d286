#!/usr/bin/env bats
# cv thaw warns before it gives up an only copy. But 0.5 thawed without a question, and scripts may run on a terminal.
# run-bats: 65 s
load ../lib

setup() {
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
    cluster_new
    cluster_start --capacity 256MiB
    mkdir store
    seq 10000 | tee expected >store/f
    c freeze --pin "file://$PWD/store" :/set
    thaw="cv --dir $CLUSTER thaw :/set"
}

teardown() {
    [ -z "${stopped_worker:-}" ] || kill -CONT "$stopped_worker"
    end_started
    cluster_remove
}

on_terminal() { # COMMAND
    SHELL=/bin/sh env --default-signal=INT script -qec "$1" /dev/null 3>&-
}

is_thawed() {
    [ "$(c freeze --json | jq length)" = 0 ]
}

@test "a script on a terminal thaws a set with an only copy, and keeps its input" {
    echo other >store/f
    run -0 on_terminal "$thaw && read -r line && echo \"read \$line\"" <<<next
    has "the only copy of ':/set/f'"
    has "read next"
    is_thawed
}

@test "Ctrl-C after the warning keeps the only copy" {
    interrupt() { until_ok 20 grep -q "press Ctrl-C" screen && printf '\3'; }
    echo other >store/f
    on_terminal "exec $thaw" < <(interrupt 3>&-) >screen || status=$?
    [ "$status" = 130 ]
    run ! is_thawed
    c fs cat :/set/f | cmp - expected
}

@test "cv thaw does not pause without an only copy, for a caller in a hurry, or where Ctrl-C cannot reach it" {
    local command
    run -0 on_terminal "$thaw" </dev/null
    lacks Ctrl-C
    for command in "$thaw --yes" "$thaw --json" "$thaw --timeout 1m" "timeout 60 $thaw; exit" "$thaw 2>&1 | cat"; do
        c freeze --pin :/set
        echo "$command" >>store/f
        run -0 on_terminal "$command" </dev/null
        lacks Ctrl-C
        is_thawed
    done
    has "it had no versions"
}

@test "a worker that hangs causes a warning, and no failure" {
    set_master worker_down_ms 5m
    until_ok 20 c fs cat :/set/f
    stopped_worker=$(pid_of worker)
    kill -STOP "$stopped_worker"
    run -0 on_terminal "$thaw" </dev/null
    has "the search takes too long"
    is_thawed
}

@test "a worker that is down causes a warning, and no failure" {
    kill_daemon worker
    until_ok 30 eval 'c health | grep WORKER_DOWN'
    run -0 on_terminal "$thaw" </dev/null
    has "a daemon does not respond"
    is_thawed
}
