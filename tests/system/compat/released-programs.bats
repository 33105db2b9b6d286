#!/usr/bin/env bats
# The clients of 0.7 work with today's daemons. So do its daemons, during an upgrade.
# run-bats: 60 s, long, once, disk
load ../lib
load ../replicas

setup_file() {
    OLD=$("$CV_ROOT/tests/compat/build-release" 3>&-)
    export OLD
}

old() { PATH=$OLD:$PATH "$@"; }

attach_and_mount() {
    mkdir behind through old new
    old c mount --mode fs "file://$PWD/behind" :/behind
    old c mount --rw "file://$PWD/through" :/through
    old c fs mkdir :/plain
    old c mount :/ old
}

# Each mount writes, and the other one reads too. Then the stores must have the same files.
both_write() { # NAME
    local place
    for place in plain behind through; do
        "$CV_TOOLS/cv-bytes" -n -t 2 -j 3 -e "new/$place/$1-old" write "old/$place/$1-old" 8 3000000
        "$CV_TOOLS/cv-bytes" -n -t 2 -j 3 -e "old/$place/$1-new" write "new/$place/$1-new" 8 3000000
    done
    old c sync flush --timeout 60s
    for place in {behind,through}/"$1"-{old,new}; do diff -r "$place" "new/$place"; done
}

upgrade() { # DAEMON...
    local name pid
    for name; do
        pid=$(old c local status --json | jq --arg name "cv-$name" '.[] | select(.daemon == $name).pid')
        kill "$pid"
        tail --pid="$pid" -s 0.02 -f /dev/null
    done
    c local up
}

@test "a cluster of the last release is upgraded daemon by daemon, and its old mount and cv work at each step" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    old cluster 2
    attach_and_mount
    c mount :/ new
    upgrade worker-2
    both_write worker
    upgrade journal
    upgrade master
    both_write master
    upgrade worker
    until_ok 20 c upgrade finish
    c upgrade status --json | jq -ne "input.feature_level == $TOP_LEVEL"
    both_write finished
    make_files
    old c fs put -r in :/through/in
    old all_is_there :/through/in
    c fsck
}

@test "extended attributes that a master of 0.3 has queued leave those of other programs alone" {
    stored() { c sync flush --timeout 60s >&2 && getfattr -d behind/d | sed -n 's/^user\.//p' | xargs; }
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    OLD=$("$CV_ROOT/tests/compat/build-release" f159ccbd 3>&-)
    old cluster 1
    attach_and_mount
    mkdir old/behind/d
    for name in a b; do setfattr -n user.$name -v 1 old/behind/d; done
    [ "$(old stored)" = "a=1 b=1" ]
    setfattr -n user.theirs -v 2 behind/d
    old c sync pause :/behind
    setfattr -n user.c -v 1 old/behind/d
    old c umount old
    upgrade worker master journal
    c mount :/ new
    setfattr -x user.b new/behind/d
    c sync resume :/behind
    [[ $(stored) == "a=1 "*"c=1 theirs=2" ]]
    setfattr -x user.a new/behind/d
    [[ $(stored) != *a=1* ]]
}
