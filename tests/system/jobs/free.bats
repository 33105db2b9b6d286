#!/usr/bin/env bats
# What a mount sees after cv free, and what the command costs.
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

@test "cv free, unpin and fs du --cached take a path that only the store knows" {
    printf '%s/f\n' d e g >keys
    inventory
    attach
    c free :/data/d/f
    run -1 c free :/data/d/none
    c unpin :/data/e/f
    c fs du --cached :/data/g/f
    run -1 c fs du --cached :/data/g/none
}

@test "cv free --names sends the store no request, keeps open and pinned files, and hides nothing" {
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

# NAMES: a bucket with so many objects in ten directories. Three of them are added to `paths`.
add_objects() {
    awk -v names="$1" 'BEGIN { for (n = 0; n < names; n++) printf "%d/d%d/%05d\n", names, n % 10, n }' >>keys
    paths+=(":/data/$1/d0/00000" ":/data/$1/d1/00001" ":/data/$1/d2/00002")
}

@test "cv free, unpin and fs du --cached send the bucket nothing, and import no name" {
    for names in 300 3000; do add_objects $names; done
    inventory
    attach --param prefetch=no --param max_staleness=1ms
    c pin "${paths[@]}"
    for names in 300 3000; do
        before=$(master_metric curvine_master_inodes)
        count_anew
        c fs du --cached ":/data/$names" --json | jq -e '.[0] | .cached > 0 and .cached == .bytes'
        c unpin -r ":/data/$names" --json | jq -e '.files == 3'
        c free -r ":/data/$names" --json | jq -e '.files == 3 and .bytes > 0'
        c fs du --cached ":/data/$names" --json | jq -e '.[0].cached == 0'
        [ "$(requests LIST) $(requests HEAD) $(master_metric curvine_master_inodes)" = "0 0 $before" ]
    done
}

@test "with max_staleness=never, cv free renews only the files that are known" {
    for names in 300 3000; do add_objects $names; done
    inventory
    attach --param prefetch=no --param max_staleness=never
    c load "${paths[@]}"
    for names in 300 3000; do
        before=$(master_metric curvine_master_inodes)
        count_anew
        c free -r ":/data/$names"
        counted
        # Four directories and three files. The leader may also list the parent, and only then look the top directory up again.
        again=0
        if [[ $(counted) = *'&prefix= '* ]]; then again=1; fi
        (($(requests LIST) <= 5 + again && $(requests HEAD) <= 7 + again))
        [ "$(master_metric curvine_master_inodes)" = "$before" ]
    done
}
