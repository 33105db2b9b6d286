#!/usr/bin/env bats
# Buckets change all the time behind services that are slow, odd and unreliable. Two mounts never show anything older
# than they may, a mix of two versions, or an error.
# run-bats: 30 s, long
load ../lib
load ../s3

setup_file() {
    s3_install
}

teardown() {
    cluster_stop
    end_started
}

# changes START FORM STALENESS: START is s3_start or s3_start_any.
changes() {
    echo "SEED=${SEED:=1}"
    "$1" data
    s3_proxy --listing "$2" --moody "$SEED"
    s3_params[1]=endpoint=$s3_proxy_endpoint
    cluster_start --capacity 1GiB
    cv --dir c mount s3://data :/s "${s3_params[@]}" --param "max_staleness=$3"
    mkdir m n
    cv --dir c mount :/s m 3>&-
    cv --dir c mount :/s n 3>&-
    run -0 "$CV_ROOT/tests/s3/changer" data m n --staleness "${3%s}" --slack $((3 * ${CV_PATIENCE:-1})) --seconds "${CV_SECONDS:-5}" --seed "$SEED"
}

@test "versitygw, listings without tokens" {
    changes s3_start no-token 1s
}

@test "versitygw, the first version of the API" {
    changes s3_start first 0
}

@test "gofakes3, empty pages" {
    changes s3_start_any empty 0
}

@test "gofakes3, short pages" {
    changes s3_start_any second 1s
}
