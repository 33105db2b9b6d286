#!/usr/bin/env bats
# What tests/compat/makers/make-level8-gateway, make-old-xattrs, make-headers and make-local-sums stored opens with the programs of today.
# run-bats: 10 s, once
load ../lib
load ../../compat/cluster
load ../../compat/old-xattrs

@test "records of objects and staged uploads of feature level 8 open, and the uploads can be completed" {
    needs_root "its files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level8-gateway.tar.xz"
    "$CV_TOOLS/cv-rows" master/rows $CLUSTER
    mv mirrored/cluster.key .
    config
    up
    address=127.0.0.1:$(free_port)
    start gateway cv-gateway -c curvine.yaml -s "gateway.listen=$address" -s gateway.http_port=0 -s gateway.upload_expiry_ms=3650d
    until_ok 20 grep ': ready$' gateway.log
    gateway_case open_example flushed logged
}

@test "a stored record with .local-sums gives the checksums of its parts" {
    needs_root "its files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/local-sums.tar.xz"
    grep -rqaF .local-sums master journal
    mv mirrored/cluster.key .
    config
    up
    start_gateway
    gateway_case open_local_sums
    c fsck
}

@test "a record with .old-xattrs opens, and no copy brings the removed attribute back" {
    needs_root "its files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/old-xattrs.tar.xz"
    mv mirrored/cluster.key .
    config
    start_bucket
    up
    c mount update :/data --param endpoint="$endpoint" --param access_key=K --param secret_key=S
    start_gateway
    run ask_gateway twin -X PUT -H 'content-length: 0' -H 'x-amz-copy-source: /data/f'
    has "the bucket must get an earlier change"
    c sync resume :/data
    until_ok 60 ask_gateway twin --fail -X PUT -H 'content-length: 0' -H 'x-amz-copy-source: /data/f'
    c sync flush --timeout 60s
    for key in f twin; do
        run -0 curl -fsSI --noproxy '*' "$endpoint/data/$key"
        has "x-amz-meta-team: web"
        [ "$(grep -o 'user\.[a-z]*' <<<"$output")" = user.kept ]
    done
    c fsck
}

@test "owed headers and tags reach the bucket with the newer content" {
    needs_root "its files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/headers.tar.xz"
    run -0 "$CV_TOOLS/cv-rows" master/rows $CLUSTER
    has " headers 1"
    mv mirrored/cluster.key .
    config
    start_bucket
    up
    c mount update :/data --param endpoint="$endpoint" --param access_key=K --param secret_key=S
    c sync resume :/data
    c sync flush --timeout 60s
    run -0 curl -fsSi --noproxy '*' "$endpoint/data/new"
    [ "${lines[-1]}" = second ]
    has "text/csv"
    has "x-amz-meta-team: data"
    run -0 curl -fsS --noproxy '*' "$endpoint/data/new?tagging"
    has "<Key>given</Key>"
    c fsck
}
