#!/usr/bin/env bats
# What an SDK of 0.4 left behind is still read: tests/compat/makers/make-sdk made it.
# run-bats: 5 s
load ../lib
load ../../compat/cluster

unpack() { tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/sdk.tar.xz"; }
routes() { "$CV_ROOT/tests/compat/route-urls" "$CV_ROOT/build/lib/libcurvine.so" 10 file:///proc/self/cwd/{bucket,mirrored,other}/a | xargs; }

has_caching_sessions() { # COUNT
    rm -rf rows
    cp -r master/rows rows
    "$CV_TOOLS/cv-rows" rows $CLUSTER >rows.txt
    [ "$(grep -c '^session .*"route-urls".* caches 1' rows.txt)" = "$1" ]
}

@test "session rows of version 4 are read from the database and from the log" {
    unpack
    has_caching_sessions 1
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 10m/' curvine.yaml
    up
    down
    has_caching_sessions 2
}

@test "the saved list of attachments routes URLs while no master responds" {
    [ "$(routes)" = "store store store" ]
    unpack
    [ "$(routes)" = "cache /bucket/a path /back/a store" ]
}
