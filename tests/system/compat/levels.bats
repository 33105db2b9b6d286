#!/usr/bin/env bats
# Stored clusters with one format each. The scripts in tests/compat/makers made them.
# run-bats: 8 s, once
load ../lib
load ../mock
load ../../compat/cluster

@test "stored provisional changes are there, and others go on though their mount never comes back" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level8-provisional.tar.xz"
    config
    up
    [ "$(c fs ls -1 :/d)" = file ]
    c fs cat :/d/file | cmp - <(seq 30000)
    [ "$(id -u)" = 0 ] || return 0 # the directory is root's
    echo new | c fs put - :/d/gone
    c fsck
}

@test "stored aliases and proxies are there" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/aliases.tar.xz"
    config
    up
    "$CV_ROOT/tests/compat/route-urls" "$CV_ROOT/build/lib/libcurvine.so" 60000 s3://any
    run -0 grep -aoh '[[:print:]]*' sdk/curvine-attachments-*
    has http://second.invalid
    has no_proxy
    lacks proxy.invalid
}

@test "a stored frozen set has its digest and its version" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/frozen.tar.xz"
    cp -r master/rows rows
    "$CV_TOOLS/cv-rows" rows $CLUSTER | grep ufs_version
    config
    up
    digest=$(printf '%s\0' d d f d/file 6 "$(printf frozen | md5sum | cut -c-32)" | sha256sum | cut -c-64)
    c freeze --json | jq -e --arg digest "$digest" '.[0] | .versions and .files == 1 and .digest == $digest'
    [ "$(c fs cat :/set/d/file)" = frozen ]
}

@test "a stored file that a HEAD alone has found gives way to its directory" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/unchecked.tar.xz"
    printf '%s\n' both both/below >keys
    mock_start s3 --objects keys
    config
    up
    [ "$(c fs cat :/data/both)" = both ]
    c mount update :/data --param endpoint="$s3_endpoint"
    [ "$(c fs cat :/data/both/below)" = both/below ]
}

directories_open() { # EXAMPLE
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/$1.tar.xz"
    config
    up
    # The attachment still names the bucket that has stopped.
    [ "$(c fs ls -1 :/data | xargs)" = "dated undated" ]
    c fs stat -o json :/data/dated | jq -c '.modified' | diff mirrored/dated.time -
    run -1 c fs stat :/data/vacant

    printf '%s\t{"time": %d}\n' dated/f 1600000000 undated/f 1700000000 vacant/new 1700000000 >keys
    mock_start s3 --objects keys
    c mount update :/data --param endpoint="$s3_endpoint"
    c refresh :/data
    c fs stat -o json :/data/vacant | jq '.inode' | diff mirrored/vacant.inode -
    [ "$(c fs ls -1 :/data/vacant)" = new ]
    c fs stat -o json :/data/undated | jq -r .modified | grep ^2023-11-14
    c fsck
}

@test "stored directories keep their times from the bucket, and a vacant one returns with its inode" {
    directories_open directories
}

@test "so do directories whose rows have a fingerprint of their names" {
    directories_open searched
}
