#!/usr/bin/env bats
# Every kind of mount runs the same programs. The last five cannot reach their own mount point (fuse/coherence/cvfs_size.h).
# run-bats: 50 s, once, unshare
load ../lib
load ../own-cluster

# Host b has an ordinary mount. Programs of host a use the directory $here.
begin() {
    needs_root "to bind, cover and pass mounts"
    python3 -c 'import numpy' && command -v vim >/dev/null || skip "needs NumPy and vim"
    A=$CLUSTER/a here=$CLUSTER/a
    up
    host b
}

start_a() { # COMMAND
    mkdir "$A"
    hosts+=(a)
    start a "$@"
    until_ok 20 grep -q ': ready$' a.log
}

bind_a() {
    here=$CLUSTER/bound
    mkdir "$here"
    mount --bind "$A" "$here"
    hosts=(bound "${hosts[@]}")
}

give_descriptor() { # [COMMAND that runs cv-fuse]
    start_a "$CV_ROOT/tests/support/tools/as-container" fuse "$A" "$@" cv-fuse -c "$CLUSTER/curvine.yaml" :/ /dev/fd/3 -f
}

runs_programs() { # LINES of the log that say that the mount cannot probe, [PROGRAM...]
    "$CV_ROOT/tests/support/tools/everyday-programs" "$here" "$CLUSTER/b" "${@:2}" 3>&-
    [ "$(cat ./*.log | grep -c 'cannot reach its own mount point')" = "$1" ]
}

@test "an ordinary mount" {
    begin
    host a
    runs_programs 0
}

@test "a bind mount" {
    begin
    host a
    bind_a
    runs_programs 0
}

@test "the layout of the CSI driver: a supervisor that does not see the mount, a daemon in a container, and a bind mount" {
    begin
    start supervisor unshare --mount cv-fuse supervise "$CLUSTER/socket"
    until_ok 20 test -S "$CLUSTER/socket"
    start_a unshare --pid --fork --kill-child cv-fuse -c "$CLUSTER/curvine.yaml" serve "$CLUSTER/socket" :/ "$A"
    bind_a
    runs_programs 0
}

@test "a covered mount" {
    begin
    host a
    bind_a
    mount --make-private "$A"
    mount -t tmpfs cover "$A"
    hosts+=(a) # the teardown unmounts twice
    runs_programs 1
}

@test "a container's copy of a mount that its host has unmounted" {
    begin
    host a
    bind_a
    umount "$A"
    runs_programs 1
}

@test "a mount that was given as /dev/fd/N" {
    begin
    give_descriptor
    runs_programs 1
}

# The kernel names no thread outside the PID namespace of the mount.
@test "a mount that was given as /dev/fd/N in a sidecar, which does not see the programs" {
    begin
    start_a unshare --pid --fork --kill-child "$CV_ROOT/tests/support/tools/as-container" fuse "$A" cv-fuse -c "$CLUSTER/curvine.yaml" :/ /dev/fd/3 -f
    runs_programs 1
}

@test "a mount that was given as /dev/fd/N before Linux 5.16, for programs that stat their files" {
    begin
    give_descriptor setarch --uname-2.6
    runs_programs 1 git editors tail numpy sqlite script poll
}
