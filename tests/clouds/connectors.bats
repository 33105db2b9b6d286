#!/usr/bin/env bats
# gs:// and az:// through the cache, with fsspec's usual connectors. It needs the wheel of "make python-wheel".
# run-bats: 60 s

load ../system/lib
load clouds

setup_file() { install_connectors; }
teardown() { end_cloud_test; }

keeps_its_urls() { # EMULATOR
    cloud "$1"
    cluster_start --capacity 256MiB
    c mount "$uri/in" :/in --rw "${params[@]}"
    c mount "$uri/out" :/out --mode fs "${params[@]}"
    c sync pause :/out
    # gcsfs would ask Google for the kind of the bucket.
    GCSFS_EXPERIMENTAL_ZB_HNS_SUPPORT=false CURVINE_LOCAL=$PWD/c CURVINE_CONFIG=$PWD/c/curvine.yaml XDG_CACHE_HOME=$PWD \
        "${PYTHON[@]/sdks\/bin/connectors/bin}" mocks.connector "$uri" "$endpoint" 3>&-
}

@test "gcsfs reads through the cache, and without it" { keeps_its_urls fake-gcs; }
@test "adlfs reads through the cache, and without it" { keeps_its_urls azurite; }

@test "each method of the connectors that takes a path is routed or harmless" {
    "$CLOUDS/connectors/bin/python" -B "$CV_ROOT/sdk/python/tests/connector_methods.py" gs az
}
