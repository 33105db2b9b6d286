#!/usr/bin/env bats
# tests/support/run-steps: no failure is lost. tests/support/long-parts: a run resumes, and its record is true.
# run-bats: 1 s
load ../lib

project() {
    mkdir -p tests/support
    cp "$CV_ROOT"/tests/support/{run-steps,long-parts,failures} tests/support
    cat >Makefile <<'END'
programs-build:
good: ; touch done
mended: ; test -e mend
commits: ; git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m next
bad bad-build: ; false
send: ; @timeout 60 sh -c '(chrt -p $$$$; cat /proc/self/autogroup || echo nice 19) >pipe'
endless: ; echo $$$$ >pid; exec sleep 600
receive: ; timeout 60 cat pipe
END
}

steps() { # STEP...
    project
    env -u CV_FLAKY -u MAKEFLAGS tests/support/run-steps test "$@"
}

parts() { env -u CV_FLAKY -u MAKEFLAGS XDG_CACHE_HOME="$PWD/cache" tests/support/long-parts "$@"; }

committed_project() {
    project
    git init -q
    git add Makefile
    make -s commits
}

recorded() { awk 'NR > 1 { print $1, $2 }' build/check-long.record | xargs; }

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
}

@test "a failed build stops the run" {
    run -1 steps 'bad-build&' bad-build good
    [ ! -e "done" ]
}

@test "the last lines name the failure, however many steps follow it" {
    run -1 steps bad good good good
    [[ ${lines[-1]} == *"bad] Error 1" ]]
}

@test "the long parts resume after an interruption and a failure, and begin again on another commit" {
    committed_project
    start parts setsid env -u CV_FLAKY -u MAKEFLAGS XDG_CACHE_HOME="$PWD/cache" tests/support/long-parts resume good mended endless
    until_ok 20 test -s pid
    kill -- "-${started[parts]}"
    until_ok 20 gone "${started[parts]}"
    [ "$(recorded)" = "good passed mended FAILED endless not" ]

    rm "done"
    touch mend
    run -0 parts resume good mended
    [ "$(recorded)" = "good passed mended passed" ]
    [ ! -e "done" ]

    make -s commits
    run -0 parts status good
    has "not run  last passed"
    run -0 parts resume good
    [ -e "done" ]
}

@test "a part that ran on a changed checkout has passed on no commit" {
    committed_project
    run -0 parts run commits good
    [ "$(recorded)" = "commits not good not" ]
    echo >>Makefile
    run -0 parts run good
    [ "$(recorded)" = "good not" ]
}
