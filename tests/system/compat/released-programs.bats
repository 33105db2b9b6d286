#!/usr/bin/env bats
# The programs of 0.3 to 0.5 work beside today's: their clients at today's feature level, and their daemons during an
# upgrade.
# run-bats: 140 s, long, once, disk
load ../lib
load ../replicas

setup_file() {
    OLD=$("$CV_ROOT/tests/compat/build-release" f159ccbd 3>&-)
    export OLD
}

old() { PATH=$OLD:$PATH "$@"; }

attach_and_mount() {
    mkdir behind through old new
    old c mount --mode fs "file://$PWD/behind" :/behind
    old c mount --rw "file://$PWD/through" :/through
    old c fs mkdir :/plain
    old c mount :/ old
    c mount :/ new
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

upgrade() { # DAEMON
    local pid
    pid=$(c local status --json | jq --arg name "cv-$1" '.[] | select(.daemon == $name).pid')
    kill "$pid"
    tail --pid="$pid" -s 0.02 -f /dev/null
    c local up
}

upgrade_daemon_by_daemon() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    old cluster 2
    attach_and_mount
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

@test "a cluster of 0.3 is upgraded daemon by daemon, and its old mount and cv work at each step" {
    upgrade_daemon_by_daemon
}

@test "so is a cluster of 0.4" {
    OLD=$("$CV_ROOT/tests/compat/build-release" 44b6f37a 3>&-)
    upgrade_daemon_by_daemon
}

@test "so is a cluster of the last release" {
    OLD=$("$CV_ROOT/tests/compat/build-release" 3>&-)
    upgrade_daemon_by_daemon
}

check_xattrs() { # DAEMON that is upgraded first, the other one, the value of user.shared in between
    stored() { c sync flush --timeout 60s >&2 && getfattr -d behind/d | sed -n 's/^user\.//p' | xargs; }
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    old cluster 1
    attach_and_mount
    mkdir old/behind/d
    for name in a b shared; do setfattr -n user.$name -v 1 old/behind/d; done
    [ "$(stored)" = "a=1 b=1 shared=1" ]
    for name in shared theirs; do setfattr -n user.$name -v 2 behind/d; done
    upgrade "$1"
    setfattr -x user.a old/behind/d
    setfattr -n user.c -v 1 old/behind/d
    [ "$(stored)" = "a=1 b=1 c=1 shared=$3 theirs=2" ]
    upgrade "$2"
    setfattr -x user.b old/behind/d
    [ "$(stored)" = "a=1 c=1 shared=$3 theirs=2" ]

    # The way back and forth, with changes that wait.
    c sync pause :/behind
    setfattr -n user.d -v 1 old/behind/d
    old upgrade master
    setfattr -n user.e -v 1 old/behind/d
    run -0 getfattr -m - old/behind/d
    lacks curvine
    old c fsck
    upgrade master
    c sync resume :/behind
    [ "$(stored)" = "a=1 c=1 d=1 e=1 shared=1 theirs=2" ]
}

@test "a new master keeps an old worker from the extended attributes of other programs" {
    check_xattrs master worker 2
}

@test "a new worker removes no extended attribute that an old master does not name" {
    check_xattrs worker master 1
}
