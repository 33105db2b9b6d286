# One cluster and one mount of it for all tests of a file: `load mounted` after `load lib`.
#
#   $CLUSTER   the directory of "cv local up"
#   $MNT       where it is mounted; $CLUSTER/fuse.pid and fuse.log are of its cv-fuse
#   $W         a directory of the test's own in it, where it starts; in the namespace :/test-$BATS_TEST_NUMBER
#   $TOOLS     build/tools

setup_file() {
    PATH=${CV_BIN:-$CV_ROOT/build/bin}:$PATH
    [ -z "$(no_fuse)" ] || return 0
    cluster_new
    export CLUSTER MNT=$CLUSTER/mnt
    mkdir "$MNT"
    cluster_start
    cv-fuse -c "$CLUSTER/curvine.yaml" :/ "$MNT" </dev/null >>"$CLUSTER/fuse.log" 2>&1 3>&- &
    echo $! >"$CLUSTER/fuse.pid"
    for _ in $(seq 1000); do
        grep -q ': ready$' "$CLUSTER/fuse.log" && return
        sleep 0.05
    done
    cat "$CLUSTER/fuse.log"
    return 1
}

teardown_file() {
    PATH=${CV_BIN:-$CV_ROOT/build/bin}:$PATH
    [ -n "${CLUSTER:-}" ] || return 0
    kill "$(cat "$CLUSTER/fuse.pid")" 2>/dev/null || true
    cluster_stop
    umount -l "$MNT" "$CLUSTER/other" 2>/dev/null || true
    rm -rf "$CLUSTER"
}

setup() {
    local why=$(no_fuse)
    [ -z "$why" ] || skip "$why"
    declare -gA started=()
    W=$MNT/test-$BATS_TEST_NUMBER
    TOOLS=${CV_BIN:-$CV_ROOT/build/bin}/../tools
    mkdir "$W"
    cd "$W"
}

needs() {
    command -v "$1" >/dev/null || skip "needs $1"
}

# The kernel forgets what it has of the mount's files: reads come from the cluster.
forget() {
    sync -f "$W"
    python3 - "$W" <<'PY'
import os, sys

def forget(name, parent=None):
    fd = os.open(name, os.O_RDONLY | os.O_NOATIME, dir_fd=parent)
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    for entry in list(os.scandir(fd)) if os.path.isdir(fd) else []:
        if entry.is_file(follow_symlinks=False) or entry.is_dir(follow_symlinks=False):
            forget(entry.name, fd)
    os.close(fd)

forget(sys.argv[1])
PY
}

random_file() {
    head -c "$2" /dev/urandom >"$1"
}

# A second mount at $OTHER, like that of another host; its kernel keeps no names and attributes. Options of cv-fuse may follow. End it
# with other_down.
other_up() {
    OTHER=$CLUSTER/other
    mkdir "$OTHER"
    (
        cd "$BATS_TEST_TMPDIR"
        cv-fuse -c "$CLUSTER/curvine.yaml" -s fuse.attr_timeout_ms=0s -s fuse.entry_timeout_ms=0s \
            -s fuse.negative_timeout_ms=0s "$@" :/ "$OTHER" </dev/null >other.log 2>&1 3>&- &
        echo $! >other.pid
    )
    until_ok 20 grep -q ': ready$' "$BATS_TEST_TMPDIR/other.log"
}

other_down() {
    umount "$OTHER"
    until_ok 20 gone "$(cat "$BATS_TEST_TMPDIR/other.pid")"
    rmdir "$OTHER"
}
