#!/usr/bin/env bats
# Many mounts of a cluster with three masters, while leaders die. MOUNTS=10 for more of them.
# run-bats: 20 s
load ../lib

setup() {
    local why=$(no_fuse) i
    [ -z "$why" ] || skip "$why"
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    CLUSTER=$(mktemp -d "$CV_TMP"/cv-many-XXXXXX) mounts=()
    [[ $BATS_TEST_DESCRIPTION != *shared-hot* ]] || export CV_TEST_BOUNDS=meta_lease_holders=2
    cluster_start --masters 3 --capacity 256MiB
    for ((i = 0; i < ${MOUNTS:-4}; i++)); do
        mkdir "m$i"
        c mount :/ "m$i"
        mounts+=("$PWD/m$i")
    done
}

teardown() {
    [ -n "${CLUSTER:-}" ] || return 0
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 8 "$CLUSTER"/log/* || true
    cluster_stop
    end_started
    rm -rf "$CLUSTER"
}

has_grown() {
    [ "$(stat -c %s m0/log)" -gt "$1" ]
}

@test "appends of many mounts survive the death of the leader, and the next leader keeps them coherent" {
    "$CV_ROOT/tests/support/tools/many-hosts" append 100 "${mounts[@]}" 3>&- &
    local load=$!
    until_ok 60 has_grown 5000
    kill_daemon "master$(leader_suffix)"
    wait "$load"
    mkdir m0/later reference
    run -0 "$CV_ROOT/tests/support/tools/model-twin" change reference "$(printf %s/later, "${mounts[@]}")" 3 60 --mix caches
}

@test "in a shared-hot directory an open still finds all of a file" {
    local i mount
    for i in $(seq 20); do
        echo "$i" >>m0/f
        for mount in "${mounts[@]}"; do
            [ "$(tail -n 1 "$mount/f")" = "$i" ]
            [ -s "$mount/f" ] # the kernel keeps this size
        done
    done
}

change_forever() { # DIRECTORY
    exec python3 -c '
import contextlib, os, sys
while True:
    for call in os.mkdir, os.rmdir:
        with contextlib.suppress(PermissionError, FileExistsError, FileNotFoundError):
            call(sys.argv[1])' "$1/d"
}

unprivileged() {
    [ "$(id -u)" != 0 ] || set -- setpriv '--bounding-set=-dac_override,-dac_read_search' "$@"
    "$@"
}

# bats test_tags=long
@test "a new mount lets its first caller in while another mount changes the root" {
    local i
    start changer change_forever m0
    until_ok 60 test -d m0/d
    for i in $(seq 12); do
        c umount m1
        c mount :/ m1
        unprivileged env -C m1 true
    done
    alive changer
    stop changer
}

@test "a mount shows a new mode of its root at once, before and after a program has entered it" {
    local mode
    for mode in 750 751 752 753 754; do
        chmod $mode m0
        [ "$(stat -c %a m1)" = $mode ]
        [ $mode != 751 ] || ls m1
    done
}

@test "new permissions of a directory hold at once on other mounts while its names keep changing" {
    local directory
    mkdir m0/busy
    for directory in . busy; do
        start changer change_forever "m0/$directory"
        until_ok 60 test -d "m0/$directory/d"
        unprivileged python3 -c '
import os, sys
here, there = (os.open(path, os.O_RDONLY) for path in sys.argv[1:])
for mode in [0o600, 0o700] * 100:
    os.fchmod(here, mode)
    assert os.access(".", os.F_OK, dir_fd=there) == (mode == 0o700), oct(mode)' {m0,m1}/"$directory"
        alive changer
        stop changer
    done
}

# bats test_tags=long
@test "after a chmod, a directory shows each change, before and after the kernel caches it again" {
    mkdir m0/d
    python3 -c '
import os
there = os.open("m1/d", os.O_RDONLY)
os.chmod("m0/d", 0o700)
for time in range(400):
    os.utime("m0/d", (time, time))
    assert os.fstat(there).st_mtime == time'
}
