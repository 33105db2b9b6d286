#!/usr/bin/env bats
# What a mount sees after cv free.
# run-bats: 10 s
load ../lib
load ../gateway
load ../inventory

@test "after cv free a mount reads what the bucket has now" {
    printf 'd/f\t{"body": "old"}\n' >keys
    inventory
    attach --param max_staleness=never
    mount_data
    ls -l m/d
    [ "$(cat m/d/f)" = old ]
    sed -i s/old/new/ keys
    c free -r :/data
    until_ok 10 grep -q new m/d/f
}

@test "cv free drops the blocks of a replaced object whose directory was never listed" {
    printf 'd/f\t{"body": "old"}\nd/unseen\n' >keys
    inventory
    attach --param max_staleness=never --param prefetch=no
    c load :/data/d/f
    sed -i s/old/newer/ keys
    c free -r :/data --json | jq -e '.bytes == 3'
    [ "$(c fs cat :/data/d/f)" = newer ]
}

@test "cv free takes a path that only the store knows" {
    echo d/f >keys
    inventory
    attach
    c free :/data/d/f
    run -1 c free :/data/d/none
}

@test "cv free --names asks no store, spares open and pinned files, and hides nothing" {
    { seq -f d/%04g 1200; echo d/e/f; echo unseen/f; } >keys
    inventory
    attach --param max_staleness=never
    mount_data
    find m/d | sort >before
    c pin :/data/d/0002
    run -1 c free -r --names :/data
    has "cv unpin"
    c unpin :/data/d/0002
    {
        count_anew
        run -0 c free -r --names :/data
        [[ $output =~ forgot\ 120[01]\ names ]] # a mount need not tell the master of a file that it only reads
        [ "$(requests LIST) $(requests HEAD)" = "0 0" ]
        [ "$(cat <&7)" = d/0001 ]
    } 7<m/d/0001
    [ "$(cat m/d/0700)" = d/0700 ]
    find m/d | sort | diff - before
    c fsck

    run -2 c free -r --names :/
    has "read-only attachment"
    run -2 c free -r --names --include '*1' :/data
}
