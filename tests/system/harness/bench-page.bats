#!/usr/bin/env bats
# tests/bench/update-page runs the commands of the pages, and writes only complete results into them.
# run-bats: 4 s
load ../lib

PAGE=docs/internals/measurements.md
USERS_PAGE=docs/reference/benchmarks.md

# Copies of the pages, and a benchmark that prints three rounds of a table with this title. The installer only notes its words.
benchmark_prints() { # TITLE [STATUS]
    mkdir -p tests
    cp -r "$CV_ROOT/tests/bench" tests
    cp -r "$CV_ROOT/docs" "$CV_ROOT/README.md" .
    printf '#!/bin/sh\necho "$@" >>installed\n' >tests/bench/install-distant
    printf 'figure|a row|curvine|%s\n' 30 10 20 >rounds
    printf 'VERSION := 99.0\nbench: ; @tests/bench/tabulate "%s" <rounds; exit %s\n' "$1" "${2:-0}" >Makefile
}

@test "a measured table gets its median and its version, and a resumed run skips it" {
    benchmark_prints "a slow worker"
    tests/bench/update-page --run sick
    run -0 grep -A4 '^| a slow worker' $PAGE
    has "| a row | 20 |"
    has "*Version 99.0, medians of 3 rounds"
    [ "$(grep -c '^\*Version' $PAGE)" = "$(grep -c '^\*Version' "$CV_ROOT/$PAGE")" ]
    run -0 tests/bench/update-page --list
    has T=failover
    lacks T=sick
}

@test "a new command gets its table" {
    benchmark_prints "new table"
    printf '\n## New\n\n    make bench T=new\n\n' >>$PAGE
    tests/bench/update-page --run new
    sed -n '/T=new/,$p' $PAGE | grep '^| new table'
}

@test "a benchmark that fails, or leaves out a table, changes nothing" {
    benchmark_prints "a slow worker" 1
    run -1 tests/bench/update-page --run sick
    has "figures are unchanged"
    diff "$CV_ROOT/$PAGE" $PAGE
    benchmark_prints "costs of a sample"
    run -1 tests/bench/update-page --run samples
    has "figures are unchanged"
    diff "$CV_ROOT/$PAGE" $PAGE
}

@test "a run with much steal time is not published" {
    benchmark_prints "a slow worker"
    cp tests/bench/runner/host.py host.py
    counters() { { cat host.py; echo "machine_cpu_s, stolen_s = iter([0, $1]).__next__, iter([0, $2]).__next__"; } >tests/bench/runner/host.py; }
    counters 75 25
    run -1 tests/bench/update-page --run sick
    has "25 % of steal time"
    diff "$CV_ROOT/$PAGE" $PAGE
    counters 90 10
    tests/bench/update-page --run sick
    grep -E '^\*Version 99.0, medians of 3 rounds, [0-9]+ cores, Linux [0-9.]+\*$' $PAGE
}

@test "the installs of a section run before its commands, once" {
    benchmark_prints "cached epochs"
    tests/bench/update-page --run epochs
    [ "$(cat installed)" = juicefs ]
    run -1 tests/bench/update-page --run models
    [ "$(grep -c models installed)" = 1 ]
    echo false >>tests/bench/install-distant
    run -1 tests/bench/update-page --run epochs
    lacks "== make bench"
}

@test "each command of the pages names a benchmark, and no two tables have one title" {
    benchmark_prints none
    for name in $(tests/bench/update-page --list | sed 's/make bench T=\([^ ]*\).*/\1/'); do
        [ -x "tests/bench/figures-$name" ]
    done
    [ -z "$(grep -hB1 '^|---' $PAGE $USERS_PAGE | grep -o '^| [^|]*' | sort | uniq -d)" ]
}

@test "the README gets the figures of the first table, and the linter refuses others" {
    benchmark_prints none
    tests/bench/update-page --check
    sed -i 's/^| second epoch, files.s | [^|]*|/| second epoch, files\/s | 77 |/' $USERS_PAGE
    run -1 tests/bench/update-page --check
    has README.md
    tests/bench/update-page
    grep -F '| the second epoch, files/s | 77 |' README.md
    tests/bench/update-page --check
}

@test "a system that did not finish a round gets no figure and no ratio" {
    run -0 env PYTHONPATH="$CV_ROOT/tests/bench" python3 -Bc 'from runner.table import Table
with Table("t", "juicefs") as t:
    t.note("row", "curvine", 6), t.note("row", "juicefs", 3), t.omit("row", "juicefs")'
    has "| row | 6 |  |  |"
}
