#!/usr/bin/env bats
# A destructive command checks what it can before it deletes anything.
# run-bats: 5 s
load ../lib
load ../own-cluster

@test "cv fs rm removes nothing if a path has an attachment in it, is missing, or is read-only" {
    up
    mkdir store other
    echo kept | tee store/object >other/object
    c fs mkdir :/top
    c fs touch :/first :/top/a
    c mount --rw "file://$PWD/store" :/top/data
    c mount "file://$PWD/other" :/ro
    for path in :/top :/top/data; do
        run -1 c fs rm -r :/first $path
        has "contains an attachment"
    done
    run -1 c fs rm :/first :/missing
    run -1 c fs rm :/first :/ro/object
    run -2 c fs rm -r :/first :/
    [ -e store/object ]
    c fs rm :/first :/top/a :/top/data/object
    [ ! -e store/object ]
}

@test "cv fs rm -r removes nothing if the user may not remove a name deep in the tree" {
    [ "$(id -u)" = 0 ] || skip "it takes root to be somebody else"
    up
    c fs chmod 777 :/
    as_nobody fs mkdir -p :/t/x/y
    as_nobody fs touch :/t/a
    c fs mkdir :/t/x/y/theirs
    c fs touch :/t/x/y/theirs/f
    for mode in 755 1777; do
        c fs chmod $mode :/t/x/y/theirs
        run -1 as_nobody fs rm -r :/t
        has :/t/x/y/theirs
        c fs stat :/t/a
    done
    c fs chmod 777 :/t/x/y/theirs
    as_nobody fs rm -r :/t
}

@test "cv umount --wait keeps the trash if it cannot save the rest" {
    up
    mkdir store
    echo kept >store/object
    c mount --mode fs "file://$PWD/store" :/s
    c trash keep :/s 24h
    c sync pause :/s
    c fs rm :/s/object
    c fs touch :/s/unsaved
    run -1 c umount --wait -y :/s
    c trash restore :/s/object
    [ "$(c fs cat :/s/object)" = kept ]
}

@test "cv copy --delete does not empty an attachment below its destination" {
    up
    mkdir store
    echo kept >store/object
    c fs mkdir :/from :/to
    c fs touch :/from/new :/to/old
    c mount --rw "file://$PWD/store" :/to/data
    run -2 c copy --delete :/from :/to
    has "the attachment :/to/data"
    c copy --delete --exclude 'data/*' :/from :/to
    run -1 c fs stat :/to/old
    [ -e store/object ]
}
