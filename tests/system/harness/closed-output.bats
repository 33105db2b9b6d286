#!/usr/bin/env bats
# When the reader of their output has left (| head), the runners begin nothing more, clean up, and end without a traceback.
# run-bats: 5 s
load ../lib

unread() { # COMMAND...
    env -u BATS_RUN_TMPDIR -u CV_FLAKY -u MAKEFLAGS HERE="$PWD" python3 -c '
import os, signal, sys
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
os.dup2(os.pipe()[1], 1)  # exec closes the other end
os.execv(sys.argv[1], sys.argv[1:])' "$@" 3>&-
}

@test "run-bats removes the directories of its files" {
    printf '@test %s\n' '"any" { echo "$CV_BATS_RUN" >>"$HERE/directories"; }' | tee {a,b,c}.bats
    JOBS=2 run -141 unread "$CV_ROOT/tests/support/run-bats" {a,b,c}.bats
    [ -z "$output" ]
    run -141 unread "$CV_ROOT/tests/support/run-bats" a.bats
    [ -z "$output" ]
    [ "$(wc -l <directories)" = 3 ]
    while read -r directory; do [ ! -e "$directory" ]; done <directories
}

@test "run-unit waits for the programs that it started" {
    printf '#!/bin/sh\nsleep 1\n' >slow # still runs when the first result is printed
    chmod +x slow
    mkdir tmp
    JOBS=1 TMPDIR=$PWD/tmp run -141 unread "$CV_ROOT/tests/support/run-unit" /bin/true ./slow
    lacks "No such file"
    rmdir tmp
}

@test "run-steps waits for the step beside it, and begins no other" {
    mkdir -p tests/support
    cp "$CV_ROOT"/tests/support/{run-steps,failures} tests/support
    echo 'beside next: ; @touch $@' >Makefile
    run -141 unread tests/support/run-steps test 'beside&' next
    [ -e beside ]
    [ ! -e next ]
    [ ! -e build/test.log.beside ]
}

@test "affected ends silently" {
    mkdir -p tests/support
    cp "$CV_ROOT/tests/support/affected" tests/support
    touch tests/support/affected.txt
    git init -q
    run -141 unread tests/support/affected --list tests
    [ -z "$output" ]
}
