#!/usr/bin/env bats
# The conformance suite of tests/system/posix, on the local disk and on a mount; ACLs and flags as other hosts meet them.
# run-bats: 10 s, disk
load ../lib
load ../own-cluster

as_user() {
    setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"
}

@test "the local disk passes the conformance suite" {
    [[ $(stat -f -c %T .) =~ ^(ext2/ext3|xfs)$ ]] || skip "needs ext4 or XFS"
    "$CV_ROOT/tests/system/posix/run" . ^locks.
}

@test "a mount passes the conformance suite" {
    up
    host a -s fuse.allow_other="$([ "$(id -u)" = 0 ] && echo true || echo false)"
    "$CV_ROOT/tests/system/posix/run" "$CLUSTER/a" ^locks.
}

@test "ACLs and flags hold on other hosts and after a restart; files without an ACL cost the master nothing" {
    needs_root "to be other users"
    command -v setfacl >/dev/null || skip "needs setfacl"
    up
    host a
    mkdir "$CLUSTER/a/plain"
    touch "$CLUSTER"/a/plain/{1..50}
    echo secret >"$CLUSTER/a/f"
    setfacl -m u:61001:r,o::- "$CLUSTER/a/f"
    chattr +i "$CLUSTER/a/f"
    run ! chattr +d "$CLUSTER/a/plain"
    has "not supported"
    stop a
    set_master lease_ms 60s
    host b -s fuse.allow_other=true -s fuse.attr_timeout_ms=60s
    cd "$CLUSTER/b"

    asked() { requests_of master getxattr; }
    as_user 61001 ls -l plain
    as_user 61001 cat plain/*
    [ "$(asked)" = 0 ]
    [ "$(as_user 61001 cat f)" = secret ]
    until_ok 10 eval '[ "$(asked)" -gt 0 ]'
    run -1 as_user 61002 cat f
    has "Permission denied"
    lsattr -l f | grep Immutable
    run -1 c fs rm :/f
    has "not permitted"
    chattr -i f
    c fs rm :/f
}
