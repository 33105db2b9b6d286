#!/usr/bin/env bats
# tests/bench/update-page runs the commands of the page, and writes only complete results into it.
# run-bats: 3 s
load ../lib

PAGE=docs/reference/benchmarks.md

# A copy of the page, and a benchmark that prints three rounds of a table with this title.
benchmark_prints() { # TITLE [STATUS]
    mkdir -p tests docs/reference
    cp -r "$CV_ROOT/tests/bench" tests
    cp "$CV_ROOT/$PAGE" $PAGE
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

@test "a table names the steal time, unless it is small" {
    benchmark_prints "a slow worker"
    cp tests/bench/runner/host.py host.py
    counters() { { cat host.py; echo "machine_cpu_s, stolen_s = iter([0, $1]).__next__, iter([0, $2]).__next__"; } >tests/bench/runner/host.py; }
    counters 75 25
    tests/bench/update-page --run sick
    grep '^\*Version 99.0.*, 25 % steal time' $PAGE
    counters 98 2
    tests/bench/update-page --run sick
    run ! grep '^\*Version 99.0.*steal' $PAGE
}
