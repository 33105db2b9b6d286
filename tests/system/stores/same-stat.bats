#!/usr/bin/env bats
# Attributes come from the bucket, and not from when a cluster has looked.
# run-bats: 20 s
load ../lib
load ../gateway
load ../s3
load ../inventory

setup_file() {
    s3_install
}

mount_second() { # [OPTION...]: the same bucket in a new cluster, at n
    CLUSTER=$CLUSTER/2 cluster_start --capacity 256MiB
    CLUSTER=$CLUSTER/2 c mount s3://data :/data "${s3_params[@]}" "$@"
    mkdir n
    CLUSTER=$CLUSTER/2 c mount :/data n
}

all_attributes() { # MOUNT: without the directories whose times depend on what a cluster has seen
    (cd "$1" && find . -print0 | LC_ALL=C sort -z | xargs -0 stat -c '%n %F %s %b %a %u %g %h %.9X %.9Y %.9Z %.9W') |
        grep -Ev '^\.(/older|/newest|/deep|/deep/er)? '
}

by_time() { # DIRECTORY: the oldest first
    # shellcheck disable=SC2011,SC2012
    ls -tr "$1" | xargs
}

object() { # KEY SECONDS: a line of the inventory
    printf '%s\t{"time": %d}\n' "$1" $((1600000000 + $2))
}

@test "after each kind of change, two clusters and the bucket's listing agree on all attributes" {
    other_tool() { "$CV_ROOT/tests/external/gateway/other-writer" "$@"; }
    s3_start data
    other_tool build
    # The changes must come in a later second.
    find "$s3_data/data" -type f | LC_ALL=C sort | awk '{ print "@" 1600000000 + NR ".25", $0 }' | xargs -L1 touch -d
    attach --param max_staleness=1s
    mount_data
    agrees_with_listing() { other_tool compare m "" "$@"; }
    agrees_with_listing
    other_tool change
    # Two directories have lost a name. Two others keep their names, while one below them gains one.
    until_ok 30 agrees_with_listing older/ newest/ deep/ deep/er/

    mount_second --param max_staleness=1h
    stat -c '%n %.9Y' n/{rewritten/f,deep/er/est,added,empty} | tr n m | diff - <(stat -c '%n %.9Y' m/{rewritten/f,deep/er/est,added,empty} | tr n m)
    all_attributes n >second
    until_ok 30 eval 'all_attributes m | diff second -'
}

@test "directories sort by the time of their objects in each mode, also those that have only subdirectories" {
    local n=0
    for step in 800 900 1000; do
        object "run/checkpoint-$step/model" $((++n))
        object "nested/$step/state/default/model" $n
        seq -f "$(object "large/$step/%g" $n)" 1000 2000
    done >keys
    inventory
    up
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir m
    c mount :/ m
    for mode in "" "--param prefetch=no" --rw "--mode fs"; do
        # shellcheck disable=SC2086
        attach $mode
        [ "$(c fs ls --json :/data/nested | grep -Eo '2020-09|: ?160000000' | wc -l)" -ge 3 ]
        [ "$(by_time m/data/run)" = "checkpoint-800 checkpoint-900 checkpoint-1000" ]
        [ "$(by_time m/data/nested), $(by_time m/data/large)" = "800 900 1000, 800 900 1000" ]
        c umount --yes :/data
    done
}

@test "very many sibling directories share a request, and no listing changes a time that tar has seen" {
    for n in {100..199}; do object "many/$n/f" "$n"; done >keys
    for n in {1..9}; do object "few/$n/a/f" "$n"; done >>keys
    inventory
    attach --param max_staleness=1h
    mount_data
    stat m/few m/many
    count_anew
    ls -l m/many m/few
    [ "$(requests LIST)" -le 3 ]
    [ "$(stat -c %Y m/many/*)" = "$(seq 1600000100 1600000199)" ]
    stat -c %.9Y m m/* m/*/* >before
    tar -cf all.tar m
    stat -c %.9Y m m/* m/*/* | diff before -
}

@test "a deletion gives a directory the present time, which outlasts forgetting and the next listing" {
    { object old/a 1 && object old/b 2 && object new/a 3; } >keys
    inventory
    attach --param max_staleness=0
    mount_data
    ls m/old
    began=$EPOCHSECONDS
    sed -i /old.a/d keys
    until_ok 20 eval '[ "$(stat -c %Y m/old)" -ge "$began" ]'
    before=$(stat -c %.9Y m/old)
    c free --names -r :/data/old
    [ "$(by_time m)" = "new old" ]
    ls m/old
    [ "$(stat -c %.9Y m/old)" = "$before" ]
}

@test "a mount, a bind mount and a working directory outlive their objects, and show the new ones" {
    needs_root "it makes a bind mount"
    printf '%s\n' README {top/mounted,bound,working/deep,seen}/v1 >keys
    inventory
    attach --param max_staleness=never
    mount_data
    mkdir top bound
    c mount :/data/top/mounted top
    mount --bind m/bound bound
    exec 7<m/working/deep
    ls top/v1 bound/v1 /dev/fd/7/v1 m/seen/v1
    names_are() { [ "$(find top/ bound/ /dev/fd/7/ -type f -printf '%f ' 2>&1)" = "$1" ]; }

    echo README >keys
    c refresh :/data
    [ "$(ls m) $(c fs ls -1 :/data)" = "README README" ]
    run -1 stat m/seen
    run -1 c fs stat :/data/top/mounted
    until_ok 20 names_are ""
    kill_and_start master 7<&-

    printf '%s\n' README {top/mounted,bound,working/deep}/v2 seen >keys
    c mount update :/data --param max_staleness=1s
    until_ok 20 names_are "v2 v2 v2 "
    [ "$(cat top/v2 m/seen)" = top/mounted/v2seen ]
    [ "$(stat -c %i bound)" = "$(stat -c %i m/bound)" ]
    exec 7<&-
    umount bound
    c fsck
}

@test "the mount of a read-only attachment says so, and follows cv mount update, also in its bind mounts" {
    needs_root "only root can change a mount's flags"
    echo labels/index >keys
    inventory
    attach
    mount_data
    mkdir bound ro
    mount --bind m/labels bound
    c mount :/data ro -o ro
    answers() { # PATH
        python3 -c 'import os, sys; print(os.access(sys.argv[1], os.W_OK), os.statvfs(sys.argv[1]).f_flag & os.ST_RDONLY)' "$1"
    }
    [ "$(answers m/labels), $(answers bound/index)" = "False 1, False 1" ]
    c mount update :/data --rw
    [ "$(answers m/labels), $(answers bound/index), $(answers ro)" = "True 0, True 0, False 1" ]
    echo new >bound/new
    c mount update :/data --read-only
    [ "$(answers m/labels)" = "False 1" ]
    c mount restart m
    c mount update :/data --rw
    until_ok 20 eval '[ "$(answers bound)" = "True 0" ]'
    umount bound
}
