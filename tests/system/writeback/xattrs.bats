#!/usr/bin/env bats
# Write-back changes only the extended attributes that a user has set or removed.
# run-bats: 35 s, disk

load ../lib
load ../s3
load ../stores
load ../writeback

# Of the store's directory and files. A PUT of the content also writes a tag.
all_have() {
    local name
    for name in "${names[@]}"; do
        diff <(getfattr -d "store/$name" | sed -n '/curvine/d; s/^user\.//p' | xargs) - <<<"$1"
    done
}

check_directory() { # OPTION... of cv mount
    names=(d f appended)
    mkdir -p store/d
    echo one | tee store/{f,appended}
    setfattr -n user.early -v 1 store/*
    [ -d c ] || up
    c mount "$@" "file://$PWD/store" :/s
    c mount :/s m
    for name in gone shared dropped; do setfattr -n user.$name -v 1 m/*; done
    saved
    all_have 'dropped=1 early=1 gone=1 shared=1'

    for name in late shared; do setfattr -n user.$name -v 2 store/*; done
    setfattr -x user.dropped store/*
    setfattr -x user.gone m/*
    setfattr -n user.new -v 1 m/*
    echo two >>m/appended
    saved
    all_have 'early=1 late=2 new=1 shared=2'

    # An earlier removal is not repeated.
    setfattr -n user.gone -v 2 store/*
    setfattr -x user.new m/*
    saved
    all_have 'early=1 gone=2 late=2 shared=2'

    # Neither many names nor a rename make it write the others.
    python3 -c '
import os
for n in range(40):
    os.setxattr("m/f", f"user.{n:0250}", b"")
    os.removexattr("m/f", f"user.{n:0250}")'
    setfattr -n user.last -v 1 m/*
    for name in "${names[@]}"; do mv "m/$name" "m/$name.2"; done
    names=("${names[@]/%/.2}")
    saved
    all_have 'early=1 gone=2 last=1 late=2 shared=2'
    run getfattr -m - m/*
    lacks curvine
    c fsck
}

@test "in a directory, attributes that another program has set or removed stay so" {
    check_directory --mode fs
}

# bats test_tags=long
@test "with --rw and attributes=none, a directory keeps the changes that another program has made to attributes" {
    check_directory --rw --param attributes=none
}

@test "a file with many attributes gets them all, and a removal takes only one" {
    mkdir store
    touch store/f
    up
    c mount --mode fs "file://$PWD/store" :/s
    c mount :/s m
    for n in {10..89}; do setfattr -n "user.$n" -v 1 m/f; done
    setfattr -x user.10 m/f
    saved
    names=(f)
    all_have "$(echo {11..89}=1)"
}

# bats test_tags=long
@test "too many changes that wait for the store are refused, until it has them" {
    mkdir store
    up
    c mount --mode fs "file://$PWD/store" :/s
    c mount :/s m
    c sync pause :/s
    touch m/f
    setfattr -n user.kept -v 1 m/f
    run -1 python3 -c '
import os
for n in range(300):
    os.setxattr("m/f", f"user.{n:0250}", b"")
    os.removexattr("m/f", f"user.{n:0250}")'
    has 'No space left'
    c sync resume :/s
    saved
    setfattr -n "user.$(printf %0250d 255)" m/f
    setfattr -x "user.$(printf %0250d 255)" m/f
    saved
    names=(f)
    all_have kept=1
}
