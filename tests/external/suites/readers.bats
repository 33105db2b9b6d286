#!/usr/bin/env bats
# run-bats: 100 s, long
# After a flush, programs that read the bucket directly get the rows that the mount has.
load ../../system/lib
load ../../system/s3
load ../../system/writeback

table() {
    SPARK_LOCAL_IP=127.0.0.1 "$tools/bin/python" "$BATS_TEST_DIRNAME/direct_readers.py" "$@" 3>&-
}

all_find() { # FIRST READER...: 1,000 numbers from that one on
    table read "${@:2}" >found
    printf "%s 1000 $((1000 * $1 + 499500))\n" "${@:2}" | diff - found
}

attach_results() { # OPTION...
    tools=$("$CV_ROOT/tests/external/suites/install")
    up
    s3_start data
    c mount s3://data/results :/s "${s3_params[@]}" "$@"
    c mount :/s m
    table write m first 0
    c sync flush
}

replace_table() {
    rm m/*
    table write m second 1000
    c sync flush
}

readers_get_the_new_rows() { # OPTION...
    attach_results "$@"
    replace_table
    all_find 1000 polars polars_glob duckdb pyarrow
    table write m second 2000 # over the same names
    c sync flush
    all_find 2000 polars polars_glob duckdb pyarrow ${spark:+spark}
}

@test "in a new attachment in mode fs, readers get only the rows of the last run" {
    spark=1 readers_get_the_new_rows --mode fs
}

@test "in a new attachment with --rw, readers get only the rows of the last run" {
    readers_get_the_new_rows --rw
}

@test "the rows of a removed file leave the prefix when its last reader closes it" {
    attach_results --mode fs
    saved
    exec 7<m/first-0.parquet
    run -1 replace_table 7<&-
    has "would also get removed rows"
    all_find 1000 pyarrow
    exec 7<&-
    c sync flush
    all_find 1000 polars polars_glob duckdb
}

@test "Polars finds the removed rows if the user asks the store to keep the trash" {
    attach_results --mode fs
    saved
    c trash keep :/s 24h
    replace_table
    [ "$(table read polars_glob)" = "polars_glob 2000 1999000" ]
}
