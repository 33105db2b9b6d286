#!/usr/bin/env bats
# What tests/compat/make-level8-gateway stored opens with the programs of today.
# run-bats: 3 s, once
load ../lib
load ../../compat/cluster

@test "records of objects and staged uploads of feature level 8 open, and the uploads can be completed" {
    needs_root "its files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/level8-gateway.tar.xz"
    "$CV_TOOLS/cv-rows" master/rows $CLUSTER
    mv mirrored/cluster.key .
    config
    up
    address=127.0.0.1:$(free_port)
    start gateway cv-gateway -c curvine.yaml -s "gateway.listen=$address" -s gateway.http_port=0 -s gateway.upload_expiry_ms=3650d
    until_ok 20 grep ': ready$' gateway.log
    AWS_ENDPOINT_URL=http://$address AWS_ACCESS_KEY_ID=$(cut -d: -f1 mirrored/s3.key) AWS_SECRET_ACCESS_KEY=$(cut -d: -f2 mirrored/s3.key) \
        PYTHONDONTWRITEBYTECODE=1 "$CV_ROOT/tests/gateway/cases" open_example flushed logged
}
