#!/usr/bin/env bats
# A stored cluster of feature level 7 whose worker has two volumes (tests/compat/makers/make-level7-tiers), one with a
# worker's small files (tests/compat/makers/make-notes), one with large pages (tests/compat/makers/make-pages), and two whose rows say how far
# a file reaches (make-reach, make-hole), one with a padded file (make-padded), and one that a far write has stopped (make-far).
# run-bats: 10 s, disk
load ../lib
load ../../compat/cluster

setup() {
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    command -v xz >/dev/null || skip "needs xz"
}

open_with() { # DIR...
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level7-tiers.tar.xz"
    config
    sed -i "s|^  dirs:.*|  dirs: [$(printf '"%s", ' "$@" | sed 's/, $//')]|" curvine.yaml
}

@test "the copy that has left does not count, and the parameters are there" {
    open_with "[SSD:16MiB]$PWD/worker" "[HDD:64MiB]$PWD/hdd"
    up
    c fs cat :/scratch/spilled | cmp - <(printf changed && head -c $(((20 << 20) - 7)) /dev/zero)
    until_ok 20 eval '[ -z "$(ls worker/written)" ]'
    run -0 c mount --json
    has cache_share
    has 3650d
    down
}

@test "without its second directory the worker does not serve the outdated copy" {
    open_with "[SSD:16MiB]$PWD/worker"
    up
    until_ok 20 grep "hdd' is given up" worker.log
    run ! c fs cat :/scratch/spilled
    down
}

@test "the small files of a worker are read, and none counts as damaged" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/notes.tar.xz"
    ls worker/{mounted,sync.failed,exports,incarnation}
    config
    up
    c fs cat :/before | cmp - <(seq 100000)
    c fs cat :/after | cmp - <(seq 200000)
    down
    run ! grep -P "damaged(?! chunks: 0$)|anew" worker.log journal.log
}

@test "a worker knows from its stored files where it has served, and that it met a clone" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/host.tar.xz"
    config
    run -1 cv-worker -c curvine.yaml --set worker.host=first rejoin
    has "may be the original"
    rm worker/clone
    start moved cv-worker -c curvine.yaml --set worker.host=second
    until_ok 20 grep "last served on a host with another name" moved.log
    stop moved
    sed -i 's/^worker:$/&\n  host: first/' curvine.yaml
    up
    c fs cat :/file | cmp - <(seq 100000)
}

uses_bytes() { c fs df --json | jq -ne --argjson bytes "$1" 'input[0].used | debug | . == $bytes'; }

@test "a directory that was formatted with pages of 64 KiB frees as much as it has charged" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/pages.tar.xz"
    config
    up
    c fs cat :/bucket/file | cmp - <(head -c $((1048576 + 6000)) <(yes pages))
    until_ok 20 uses_bytes $((1048576 + 65536))
    c free :/bucket/file
    until_ok 20 uses_bytes 0
}

@test "a stored row shows that a file without checksums was truncated" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/reach.tar.xz"
    truncate -s 1M worker/written/*
    config
    up
    run -1 eval 'c fs cat :/file >got'
    has damaged
}

@test "a stored row says how far its file reached in another boot" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/hole.tar.xz"
    config
    up
    c fs cat :/m/file | cmp - <(head -c 2M /dev/zero | tr '\0' x)
}

# 2M is what a copy to a file system with smaller files leaves of it.
@test "a stored padded file is read and gets its true size, and so does its copy" {
    head -c 2M /dev/zero | tr '\0' x >good
    for size in 1G 2M; do
        rm -rf worker master journal
        tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/padded.tar.xz"
        truncate -s $size worker/written/*
        config
        up
        cmp worker/written/* good
        c fs cat :/file | cmp - good
        stop worker
        stop master
        stop journal
    done
}

@test "a stored padded file that was truncated is damaged" {
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/padded.tar.xz"
    truncate -s 1M worker/written/*
    config
    up
    run -1 eval 'c fs cat :/file >got'
    has damaged
}

@test "a worker starts from the directory in which a far write has stopped 0.6" {
    needs_root "its files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/far.tar.xz"
    config
    up
    c fs cat :/checkpoint | cmp - <(head -c 2M /dev/zero | tr '\0' x)
    c fs cat :/kept | head -c 1M | cmp - <(head -c 1M /dev/zero | tr '\0' x)
    c fs rm :/kept
    until_ok 20 eval '[ "$(ls worker/written | wc -l)" = 1 ]'
    head -c 1M /dev/urandom | c fs put --sync - :/next
    run ! grep 'data directory failed' worker.log
}
