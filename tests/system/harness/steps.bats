#!/usr/bin/env bats
# tests/support/run-steps: no failure is lost, and only what passes is recorded.
# run-bats: 1 s
load ../lib

steps() { # STEP...
    mkdir -p tests/support
    cp "$CV_ROOT"/tests/support/{run-steps,failures} tests/support
    cat >Makefile <<'END'
good: ; touch done
bad bad-build: ; false
send: ; @timeout 60 sh -c '(chrt -p $$$$; cat /proc/self/autogroup || echo nice 19) >pipe'
endless: ; echo $$$$ >pid; exec sleep 600
receive: ; timeout 60 cat pipe
END
    env -u CV_FLAKY -u MAKEFLAGS CV_PASSED="$PWD/passed" tests/support/run-steps test "$@"
}

@test "a step with & runs beside the next one, on idle cores" {
    mkfifo pipe
    run -0 steps 'send&' receive
    has SCHED_IDLE
    has "nice 19"
}

@test "a signal to the run also ends a step with &" {
    steps good
    start steps env -u CV_FLAKY -u MAKEFLAGS tests/support/run-steps test 'endless&'
    until_ok 20 test -s pid
    stop steps
    until_ok 20 gone "$(<pid)"
}

@test "the failure of a step with & fails the run, whether or not another step waits for it" {
    run -1 steps 'bad&' good
    run -1 steps 'bad&' bad good
    [ "$(grep -c '^false$' <<<"$output")" = 1 ]
    [ "$(ls passed)" = good ]
}

@test "a failed build stops the run" {
    run -1 steps 'bad-build&' bad-build good
    [ ! -e "done" ]
}

@test "the last lines name the failure, however many steps follow it" {
    run -1 steps bad good good good
    [[ ${lines[-1]} == *"bad] Error 1" ]]
}
