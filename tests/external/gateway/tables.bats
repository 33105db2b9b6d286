#!/usr/bin/env bats
# Table formats with one committer through Curvine and one direct (tables.py). `make tables` runs this.
# run-bats: 300 s
load ../../system/lib
load ../../system/s3
load ../../system/gateway
load tables

commits() { # TABLE WAY OPTION...
    minio_start data
    attach --rw --param fence=3s "${@:3}"
    [ "$2" != mount ] || mount_data
    CURVINE_LOCAL=$CLUSTER PYTHONDONTWRITEBYTECODE='' PYTHONPYCACHEPREFIX=$tools/pycache python "$BATS_TEST_DIRNAME/tables.py" "$1" "$2" 3>&-
}

@test "Delta loses no commit through the gateway" {
    commits delta gateway
}

@test "Delta loses no commit through the mount" {
    commits delta mount
}

@test "Lance loses no commit through the gateway" {
    commits lance gateway
}

@test "Lance loses no commit through the mount" {
    commits lance mount
}

@test "Iceberg loses no commit through the gateway" {
    commits iceberg gateway
}

@test "Iceberg loses no commit through the mount" {
    commits iceberg mount --param max_staleness=1s
}

@test "Iceberg loses no commit through fsspec" {
    python -m zipfile -e "$CV_ROOT"/build/python/dist/*.whl site
    PYTHONPATH=$PWD/site commits iceberg fsspec
}

@test "Delta loses no commit through the jar" {
    export CLASSPATH=".:$tools/delta/*:$CV_ROOT/sdk/java/target/*"
    javac -proc:none -d . "$BATS_TEST_DIRNAME/DeltaTable.java"
    commits delta jar
}

@test "Lance loses no commit through the Rust store" {
    PATH=$CV_ROOT/build/rust/debug:$PATH commits lance rust
}
