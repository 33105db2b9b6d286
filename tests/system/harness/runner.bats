#!/usr/bin/env bats
# tests/support/run-bats: what it runs, what it runs again, and what it counts as a failure.
# run-bats: 10 s
load ../lib

# (In a here-document, bats would take a test for one of this file.)
write_tests() { # FILE TEST...
    printf '@test %s\n' "${@:2}" >"$1"
}

run_bats() {
    env -u BATS_RUN_TMPDIR -u CV_SKIPS CV_FLAKY="$PWD/flaky" HERE="$PWD" ${skips:+CV_SKIPS=$skips} "$CV_ROOT/tests/support/run-bats" "$@" 3>&-
}

# A file that counts its runs. COMMAND runs the first time only.
first_time() { # COMMAND
    write_tests inner.bats '"steady" { true; }' \
        "\"moody\" {"$'\n''echo >>"$HERE/runs"; [ "$(wc -l <"$HERE/runs")" = 1 ] || return 0'$'\n'"$1"$'\n}'
    : >runs
}

@test "a file that passes its second run is named as flaky, in the last line" {
    first_time false
    run -0 run_bats --again inner.bats
    [ "${lines[-1]}" = "flaky: inner.bats: moody" ]
    [ "$(cat flaky)" = "flaky: inner.bats: moody" ]
    has "bats: 2 passed, 0 failed"
    first_time false
    run -1 run_bats inner.bats
    [ "$(wc -l <runs)" = 1 ]
}

@test "a file that fails twice has failed" {
    write_tests inner.bats '"bad" { echo >>"$HERE/runs"; false; }'
    run -1 run_bats --again inner.bats
    [ "$(wc -l <runs)" = 2 ]
    has "FAIL  inner.bats: bad"
    lacks flaky:
}

@test "a signal during the second run leaves no directory behind" {
    write_tests inner.bats '"hangs" { if mkdir "$HERE/failed"; then false; fi; echo "$CV_BATS_RUN" >"$HERE/directory"; sleep 1234; }'
    start runner env -u BATS_RUN_TMPDIR HERE="$PWD" "$CV_ROOT/tests/support/run-bats" --again inner.bats
    until_ok 20 test -s directory
    stop runner
    [ "$stopped" = 143 ]
    [ ! -e "$(cat directory)" ]
}

@test "wrong bytes, lost data and a sanitizer report get no second run" {
    local command
    for command in 'cmp <(echo a) <(echo b)' 'cmp -s <(echo ab) <(printf a)' '[ "$(cat /dev/null)" = written ]' \
        'echo "ERROR: ""AddressSanitizer: heap-use-after-free"; false'; do
        first_time "$command"
        run -1 run_bats --again inner.bats
        has "inner.bats is not run again"
        [ "$(wc -l <runs)" = 1 ]
    done
    first_time false
    sed -i '1i # run-bats: once' inner.bats
    run -1 run_bats --again inner.bats
    has "not run again: it checks data"
}

# "spend" costs one, and "spend_once" does so only at its first call.
first_time_with_costs() { # COMMAND
    first_time ": >far.log; count_anew"$'\n'"$1"
    printf 'load %q\n' "$CV_ROOT"/tests/system/{lib,catalog,distant} >>inner.bats
    echo 'setup_file() { :; }; teardown() { :; }' >>inner.bats
    echo 'spend() { echo "GET 1" >>far.log; }; spend_once() { [ -s far.log ] || spend; }' >>inner.bats
}

@test "a broken bound on costs gets no second run" {
    local command
    for command in 'costs 0 requests spend' 'later_costs 0 requests spend' 'spend; at_most 0' 'steadily false'; do
        first_time_with_costs "$command"
        run -1 run_bats --again inner.bats
        has "inner.bats is not run again: a bound on costs"
        [ "$(wc -l <runs)" = 1 ]
    done
    first_time_with_costs $'steadily costs 0 requests spend_once\nuntil_ok 0 costs 0 requests spend'
    run -0 run_bats --again inner.bats
    has "not in time: costs"
    has "flaky: inner.bats: moody"
}

@test "a crash fails the file at once, although no test noticed it" {
    cat >fault.c <<'END'
#include <stdlib.h>
int puts(const char *s) { return getenv("ABORT") ? (abort(), 0) : *(volatile int *)8; }
int fflush(void *f) { return puts(""); }
END
    cc -w -shared -fPIC -fno-builtin fault.c -o fault.so
    first_time "ulimit -c 0; LD_PRELOAD=$PWD/fault.so $CV_BIN/cv version || ABORT=1 LD_PRELOAD=$PWD/fault.so $CV_BIN/cv version || true"
    run -1 run_bats --again inner.bats
    has "ok 2 moody"
    has "crash: cv crashed: SIGSEGV"
    has "crash: cv crashed: SIGABRT"
    has "not run again: a crash"
}

@test "a skip that is not listed fails where skips are strict" {
    write_tests inner.bats '"lazy" { skip "no wish"; }'
    run -0 run_bats inner.bats
    has "bats: 0 passed, 0 failed, 1 skipped"
    skips=fail run -1 run_bats --again inner.bats
    has "unexpected skip: lazy: no wish"
    write_tests raft-members.bats '"listed" { skip "in tests/stress/members.bats"; }'
    skips=fail run -0 run_bats raft-members.bats
}

@test "each file is either quick or long" {
    write_tests quick.bats '"the quick one" { true; }'
    write_tests long.bats '"the long one" { true; }'
    echo '# run-bats: 40 s, long' >>long.bats
    run -0 run_bats --quick quick.bats long.bats
    has "ok 1 the quick one"
    lacks "the long one"
    run -0 run_bats --long quick.bats long.bats
    has "ok 1 the long one"
    lacks "the quick one"
}

@test "a test with the tag long runs only in the long part, and the rest of its file only in the quick part" {
    write_tests both.bats '"the long one" { true; }' '"the quick one" { true; }'
    sed -i '1i # bats test_tags=long' both.bats
    run -0 run_bats --quick both.bats
    has "ok 1 the quick one"
    lacks "the long one"
    run -0 run_bats --long both.bats
    has "ok 1 the long one"
    lacks "the quick one"
}

@test "where files share their mounts, one that makes mount namespaces waits for the others" {
    mkdir bin
    ln -s /bin/false bin/unshare
    write_tests plain.bats '"plain" { echo plain >>"$HERE/order"; }'
    write_tests apart.bats '"apart" { echo apart >>"$HERE/order"; }'
    echo '# run-bats: 40 s, unshare' >>apart.bats
    JOBS=1 PATH=$PWD/bin:$PATH run -0 run_bats apart.bats plain.bats
    [ "$(xargs <order)" = "plain apart" ]
}

@test "a file that leaves a process behind has failed, and the process is ended" {
    write_tests inner.bats '"passes" { sleep 1234 </dev/null >/dev/null 2>&1 3>&- & echo $! >"$HERE/pid"; }'
    run -1 run_bats inner.bats
    has "ok 1 passes"
    has "left behind: process $(cat pid), sleep 1234"
    until_ok 5 bash -c "! kill -0 $(cat pid)"
}

@test "the summary has each failed test with its place and its cause, and no other" {
    write_tests two.bats '"good" { true; }' '"bad" { seq 100; echo the cause; false; }'
    run -1 run_bats two.bats
    run -0 "$CV_ROOT/tests/support/failures" <<<"$output"$'\ntest_x.c:7:F:name:name:0: wrong'
    has "not ok 2 bad"
    has "two.bats, line 2"
    has "the cause"
    has "test_x.c:7"
    lacks good
    [ "${#lines[@]}" -lt 28 ]
}

@test "the summary has the last 12 lines of a test and its last output, and nothing of its teardown" {
    write_tests inner.bats '"bad" { run expr 700 + 77; seq -f "step %g." 100; false; }' '"cut" { printf "no %s" newline; false; }'
    printf '%s\n' "load $CV_ROOT/tests/system/lib" 'teardown() { seq -f "table %g" 30; }' >>inner.bats
    run -1 run_bats inner.bats
    has "table 30"
    run -0 "$CV_ROOT/tests/support/failures" <<<"$output"
    has "inner.bats, line 1"
    has "$(seq -f '# step %g.' 89 100)"
    has "# 777"
    has "no newline"
    lacks "step 88."
    lacks "# table"
}

@test "a counter that cannot be read passes no comparison" {
    port=$(free_port)
    run -1 metric_at "$port" one
    printf '%s\n' 'one 1' 'two{op="a"} 4000000000' >metrics
    start web python3 -m http.server --bind 127.0.0.1 "$port"
    [ "$(answer_of 20 metric_at "$port" one 'two{op="a"}')" = 4000000001 ]
    run -1 metric_at "$port" one none
    before=$output
    run -1 metric_at "$port" one none
    [ "$output" != "$before" ]
    run ! bash -c '(($1 - 1 < 5 || 0 + $1 < 5))' - "$output"
}
