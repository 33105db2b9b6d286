#!/usr/bin/env bats
# Whole programs under sanitizers, with tiny bounds, and loads that compare every byte: `make load`, `make soak-bytes`.
# run-bats: 60 s
load ../system/lib
load ../system/s3
load cluster
load load

setup_file() {
    s3_install
}

setup() {
    needs_fuse
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
}

teardown() {
    load_end
}

c() {
    cv --dir "$CLUSTER" "$@"
}

# By a mount of its own, made in another boot: its client has no descriptors of the worker's files.
read_by_messages() { # DIR FILES BYTES of the tree
    mkdir other
    as_other_host bash -c 'cv --dir "$0" mount :/ "$PWD/other" && cv-bytes "$@"; status=$?
        cv --dir "$0" umount --force "$PWD/other"; exit $status' \
        "$CLUSTER" -s "$SEED" -t "$LOAD_SECONDS" -j 3 read "other/$1" "$2" "$3"
}

# What is read is dropped and fetched by others all the time.
free_and_load() { # PATH
    while [ ! -e enough ]; do
        c free -r "$1"
        c load -r "$1" >load.out 2>&1 || was_displaced $? || { cat load.out >&2 && return 1; }
    done >/dev/null
}

# The files take three quarters of the cache, so they may not fit beside the other readers' data. No fetch may fail.
was_displaced() { # STATUS
    [ "$1" = 1 ] && grep -q 'files have left the cache again' load.out && ! grep -q FAILED load.out
}

@test "cv-bytes reports a wrong byte, and the file that it belongs to" {
    make_tree tree 2 100000
    LOAD_SECONDS=0.1 read_tree tree 2 100000
    dd if=tree/d0/f1 of=tree/d0/f0 bs=1 skip=160 seek=80 count=40 conv=notrunc status=none
    run -1 read_tree tree 2 100000
    has "40 of "
    has "not "
    has "of file 1, version 1: from file 2, version 1, offset 160"
}

@test "a directory and a bucket, larger than the cache, read by descriptor and by message" {
    make_tree tree 600 400000
    make_tree objects 100 3000000
    load_begin 64MiB
    s3_start objects
    s3_tree objects objects
    c mount "file://$PWD/tree" :/tree
    c mount s3://objects :/objects "${s3_params[@]}"
    start objects read_tree mnt/objects 100 3000000
    start freeing free_and_load :/tree/d1
    [ "$(id -u)" != 0 ] || start messages read_by_messages tree 600 400000
    read_tree mnt/tree 600 400000
    [ "$(id -u)" != 0 ] || ended_well messages
    ended_well objects
    touch enough
    ended_well freeing
    # The readers have left the cache full. Once their mount holds no files open, a load must stay.
    c umount "$PWD/mnt"
    c free -r :/tree/d1
    c load -r :/tree/d1
    c load -r --check --require-all :/tree/d1
    load_clean
}

@test "files written, truncated, mapped, linked and deleted while others are evicted" {
    make_tree tree 600 400000
    load_begin 128MiB
    c mount "file://$PWD/tree" :/tree
    mkdir other
    c mount :/ "$PWD/other"
    start reader read_tree mnt/tree 600 400000
    start large write_files mnt/large 4 8000000
    write_files -e other/small mnt/small 300 60000
    ended_well large
    ended_well reader
    c umount "$PWD/other"
    load_clean
}

@test "files are written and read while the worker, the master and the journal are killed" {
    make_tree tree 300 400000
    load_begin 128MiB
    c mount "file://$PWD/tree" :/tree
    start killer kill_in_turn worker master worker journal
    start reader read_tree mnt/tree 300 400000
    write_files mnt/files 100 200000
    ended_well reader
    touch enough
    ended_well killer
    load_clean
}

@test "cv-fuse is killed: what was synced or closed is there" {
    load_begin 128MiB
    start writer write_files -f mnt/files 100 200000
    for round in 1 2 3; do
        sleep "$((LOAD_SECONDS / 5)).$((RANDOM % 10))"
        kill_fuse
        umount -l mnt
        cluster_up
    done
    ended_well writer
    load_clean
}

@test "tar and git" {
    load_begin 128MiB
    mkdir mnt/a
    tar -C "$CV_ROOT" -c src worker | tar -C mnt/a -x
    git -C mnt/a init -q
    git -C mnt/a add .
    git -C mnt/a -c user.name=a -c user.email=a@localhost commit -q -m all
    git clone -q --no-hardlinks mnt/a mnt/b
    git -C mnt/b fsck --strict
    [ -z "$(git -C mnt/b status --porcelain)" ]
    diff -r "$CV_ROOT/src" mnt/b/src
    diff -r -x .git mnt/a mnt/b
    load_clean
}

# (The daemons use RocksDB, which is not built for it.)
@test "cv-fuse under the thread sanitizer" {
    local threads=$CV_ROOT/build/san-thread/bin/cv-fuse
    make_tree tree 600 400000
    load_begin 128MiB
    c mount "file://$PWD/tree" :/tree
    mkdir bin threads
    cp "$CV_BIN/cv" bin/ # starts the cv-fuse that is beside it
    ln -s "$threads" bin/cv-fuse
    bin/cv --dir "$CLUSTER" mount :/ "$PWD/threads" 3>&-
    start reader read_tree threads/tree 600 400000
    write_files threads/files 100 200000
    ended_well reader
    c umount "$PWD/threads"
    load_clean
}
