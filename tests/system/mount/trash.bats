#!/usr/bin/env bats
# cv trash: removed trees come back as they were, and the trash never stands in a writer's way.
# run-bats: 40 s
load ../lib
load ../own-cluster

scratch() {
    up "$@"
    c mount --mode scratch :/work
    host a
    cd "$CLUSTER/a/work"
}

trash_is() {
    diff <(c trash list --json "${@:2}" | jq -r '[.[].path] | join(" ")') - <<<"$1"
}

describe() {
    find "$1" -printf '%P %i %M %U %n %l\n' -type f -printf '%P %T@\n' -exec md5sum {} + | sort
}

@test "a removed tree comes back as it was, whole or in part" {
    scratch
    mkdir -p project/tree/{a/b,empty,many}
    touch project/tree/many/{1..260} project/tree/$'odd\e[31m\n name'
    seq 100000 >project/tree/a/b/large
    ln -s a/b project/tree/link
    chmod 750 project/tree/a
    local before=$(cd project && describe tree)
    rm -r project/tree
    mv project renamed
    [ "$(find .)" = $'.\n./renamed' ]
    c fsck
    run -0 c trash list
    has '/work/renamed/tree/odd\x1b'
    c trash restore --dry-run renamed/tree | grep tree/link
    c trash restore renamed/tree/a/b/large | grep '^restore: 1 file,'
    [ "$(ls renamed/tree)" = a ]
    c trash restore :/work/renamed//tree/ | grep '^restore: 262 files,'
    diff <(cd renamed && describe tree) - <<<"$before"
    trash_is ""
    rm -r renamed
    c trash purge :/work/renamed/tree | grep '^purge: 263 files,'
    trash_is /work/renamed
}

@test "versions, taken names, lost directories, times and mistakes" {
    scratch
    mkdir d
    for version in one two three; do
        echo $version >new
        mv new d/f
    done
    trash_is "/work/d/f /work/d/f" --since 1h
    trash_is "" --older-than 1h
    run -1 c trash restore d/f
    has "--to"
    c trash restore d/f --to first --id "$(c trash list --json | jq -r '.[0].id')"
    rm -r d
    c trash restore d --to e
    [ "$(cat first e/f)" = $'one\nthree' ]
    rm -r e
    c trash purge e --id "$(c trash list --json | jq -r '.[-1].id')"
    c trash restore ":$(c trash list --json | jq -r '.[0].path' | grep '(lost ')" --to found
    [ "$(cat found)" = three ]

    run -1 c trash restore never
    has "trash list"
    run -1 c trash list :/elsewhere
    has "fs and scratch"
    run -2 c trash restore /no-such/d/f # as cv trash list prints paths
    has "':/no-such/d/f'"
    run -2 c trash purge
    run -2 c trash restore e --to :/out
    run -2 c trash list --since soon
    run -2 c trash keep :/work/e 1h
    [ "$(c trash keep --json | jq -c .)" = '[{"mount":"/work","keep":86400000}]' ]
    c trash keep :/work 1s
    rm found
    until_ok 20 trash_is ""
}

@test "a full cache purges the trash before a writer gets ENOSPC" {
    scratch --capacity 128MiB
    echo small >small
    dd if=/dev/zero of=old bs=1M count=70
    c fs rm :/work/small :/work/old
    trash_is "/work/small /work/old"
    dd if=/dev/zero of=new bs=1M count=70
    trash_is /work/small
    run ! cp --sparse=never new more
    has "No space left on device"
}

@test "a bucket keeps a removed object under another key until it leaves the trash, and gets a restored one back" {
    up
    mkdir -p store/d
    seq 5000 | tee store/d/theirs store/reused >expected
    echo small >small
    c mount --mode fs "file://$PWD/store" :/s
    c trash keep :/s 24h
    c fs put small :/s/d/small
    c sync flush :/s
    c fs put expected :/s/d/unsaved
    c fs rm -r :/s/d :/s/reused
    c fs put small :/s/reused
    c sync flush :/s
    until_ok 20 eval '[ "$(ls store)" = reused ]'
    cmp store/reused small

    c trash restore :/s/d
    c trash restore :/s/reused --to :/s/d/old
    c sync flush :/s
    for name in theirs unsaved old; do
        cmp store/d/$name expected
        c fs cat :/s/d/$name | cmp - expected
    done
    cmp store/d/small small

    echo "another program's" >store/d/theirs
    c fs rm -r :/s/d
    until_ok 30 eval '[ "$(c sync status --json | jq ".[0].pending")" = 0 ]'
    run -1 c umount :/s
    has "in its trash"
    c umount --wait :/s
    diff <(find store -type f | sort | xargs) - <<<"store/d/theirs store/reused"
}
