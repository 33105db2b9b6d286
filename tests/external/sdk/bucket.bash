# For each test: three masters, which programs find as cv does, and a bucket at /data. `load bucket` after lib and s3.
# The bucket has a.csv with 1,000 lines and b.csv with 200,000.

setup() {
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
    cluster_new
    export CURVINE_LOCAL=$CLUSTER CURVINE_CONFIG=$CLUSTER/curvine.yaml
    PATH=$BATS_TEST_DIRNAME:$PATH
    s3_start data
    seq 1000 | s3_put data a.csv -
    seq 1001 201000 | s3_put data b.csv -
    cluster_start --masters 3 --capacity 2GiB
    cv mount s3://data :/data "${s3_params[@]}"
}

teardown() {
    cluster_stop
    end_started
    rm -rf --one-file-system "$CLUSTER"
}
