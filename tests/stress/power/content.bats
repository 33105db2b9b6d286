#!/usr/bin/env bats
# Power cuts under a cluster of "cv local" with a mount: what fsync() returned for is in the files afterwards, and no byte
# is of anything that was not written there. Master, journal and worker are on the disk that loses what was not synced.
# run-bats: once

load lib

: "${CUTS:=3}"

setup() {
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
    [ -c /dev/fuse ] || skip "needs /dev/fuse"
    mkdir mnt
    cluster=$BATS_TEST_TMPDIR/disk/c
}

synced() { # LOG N
    [ "$(grep -c '^S' "$1" 2>/dev/null)" -gt "$2" ]
}

many_closed() { # LOG N
    [ "$(grep -c '^C' "$1" 2>/dev/null)" -gt "$2" ]
}

pids() {
    "$1/cv" local status --dir "$cluster" -o json | jq -r '.[].pid // empty'
    pgrep -f "^(curvine-heir|cv-mountd) .*${cluster:?}/" || true # the mount's daemon comes after its supervisor, which would start another
}

begin() { # BIN [OPTION of the mount...]
    "$1/cv" local up --dir "$cluster" 3>&- && "$1/cv" --dir "$cluster" mount "${@:2}" :/ "$PWD/mnt" 3>&-
}

# The oracle's files then have two or three blocks.
use_small_blocks() {
    "$CV_BIN/cv" local up --dir disk/c 3>&-
    "$CV_BIN/cv" local down --dir disk/c
    sed -i 's/^master:/&\n  block_bytes: 1MiB/' disk/c/curvine.yaml
    sync -f disk
}

# Status 0: all that was synced is there. 1: not. Others: the test itself failed.
cut_and_look() { # BIN N [COMMAND of the oracle, and the one that checks]
    local i pid daemons
    echo "SEED=${SEED:=1}"
    RANDOM=$SEED
    for ((i = 1; i <= $2; i++)); do
        begin "$1" || return 1
        mapfile -t daemons < <(pids "$1")
        [ ${#daemons[@]} -ge 4 ] || return 2
        start oracle "$CV_ROOT/tests/support/tools/content-oracle" "${3:-run}" "mnt/round$i" "oracle.$i"
        until_ok 60 synced "oracle.$i" $((100 + RANDOM % 200)) || return 2
        power_cut disk oracle
        for pid in "${daemons[@]}"; do
            kill -9 "$pid" 2>/dev/null || true
        done
        for pid in "${daemons[@]}"; do
            until_ok 20 gone "$pid" || return 3
        done
        stop oracle KILL || return 4
        umount -l mnt
        power_back disk || return 5
        begin "$1" || return 1
        timeout $((120 * ${CV_PATIENCE:-1})) "$CV_ROOT/tests/support/tools/content-oracle" "${4:-verify}" "mnt/round$i" "oracle.$i" || return 1
        "$1/cv" umount "$PWD/mnt"
    done
    "$1/cv" local down --dir "$cluster"
}

cut_behind_closes() { # COMMAND of the oracle that checks [OPTION of the mount...]
    echo "SEED=${SEED:=1}"
    RANDOM=$SEED
    local i pid daemons
    for ((i = 1; i <= CUTS; i++)); do
        begin "$CV_BIN" "${@:2}"
        mapfile -t daemons < <(pids "$CV_BIN")
        start writer "$CV_ROOT/tests/support/tools/content-oracle" write "mnt/closed$i" "closed.$i"
        until_ok 60 many_closed "closed.$i" $((10 + RANDOM % 15))
        ((i % 2)) || sync -f disk # the kernel may have written more than the worker knows
        power_cut disk writer
        kill -9 "${daemons[@]}"
        for pid in "${daemons[@]}"; do
            until_ok 20 gone "$pid"
        done
        stop writer KILL
        umount -l mnt
        power_back disk
        begin "$CV_BIN"
        timeout $((300 * ${CV_PATIENCE:-1})) "$CV_ROOT/tests/support/tools/content-oracle" "$1" "mnt/closed$i" "closed.$i"
        "$CV_BIN/cv" umount "$PWD/mnt"
    done
    "$CV_BIN/cv" local down --dir "$cluster"
}

@test "power cut behind a close without fsync: an own directory keeps a prefix of its history; zeros never" {
    need_power
    power_disk disk 1G
    cut_behind_closes prefix
}

@test "power cut behind a close without fsync: with --names sync every closed file keeps its size" {
    need_power
    power_disk disk 1G
    cut_behind_closes closed --names sync
}

@test "power cut behind a close without fsync: files of several blocks have no zeros either" {
    need_power
    power_disk disk 1G
    use_small_blocks
    cut_behind_closes closed --names sync
}

@test "power cut under writers on a mount: what was synced is there" {
    need_power
    power_disk disk 2G
    use_small_blocks
    cut_and_look "$CV_BIN" "$CUTS"
}

@test "power cut under a writer of small files, which the worker bundles" {
    need_power
    power_disk disk 2G
    cut_and_look "$CV_BIN" "$CUTS" small survived
    [ -n "$(ls disk/c/worker/bundles)" ]
}

@test "power cut under writers on a mount: a worker that does not sync is caught" {
    need_power
    [ -x "$CV_BIN_NOSYNC/cv-worker" ] || skip "needs the programs without fsync: make power"
    power_disk disk 1G
    mkdir bin # cv looks for the daemons beside itself
    cp "$CV_BIN"/cv* bin
    cp "$CV_BIN_NOSYNC/cv-worker" bin
    run cut_and_look "$PWD/bin" 3
    echo "$output"
    kill -9 $(pids "$PWD/bin") || true
    umount -l mnt || true
    [ "$status" = 1 ]
}

write_and_cut() { # COMMAND that writes to mnt
    local pid daemons
    mapfile -t daemons < <(pids "$CV_BIN")
    "$@"
    power_cut disk
    kill -9 "${daemons[@]}" 2>/dev/null || true
    for pid in "${daemons[@]}"; do
        until_ok 20 gone "$pid"
    done
    umount -l mnt
    power_back disk
    begin "$CV_BIN"
}

make_disk_and_files() {
    need_power
    power_disk disk 1G
    seq 2000000 >large
    seq 5000 >small
}

cut_after() { # SCRIPT that writes to mnt
    make_disk_and_files
    begin "$CV_BIN"
    write_and_cut sh -ec "$1"
}

provisional_changes() { CLUSTER=$cluster master_metric curvine_master_provisional_total; }

provisionally() { # SCRIPT
    local before
    touch mnt/first # a session's first change waits for the journal
    before=$(provisional_changes)
    sh -ec "$1"
    [ "$(provisional_changes)" -gt "$before" ]
}

# Nothing but close and fsync sends these changes to the journal before the cut.
@test "power cut after provisional changes: what close and fsync have acknowledged is there" {
    make_disk_and_files
    "$CV_BIN/cv" local up --dir "$cluster" 3>&-
    "$CV_BIN/cv" local down --dir "$cluster"
    sed -i 's/^master:/&\n  max_unreplicated_ms: 10s/' "$cluster/curvine.yaml"
    sync -f disk
    begin "$CV_BIN"
    write_and_cut provisionally 'cp /dev/null mnt/empty'
    [ -f mnt/empty ]
    write_and_cut provisionally 'cp small mnt/file'
    [ "$(stat -c %s mnt/file)" = "$(stat -c %s small)" ]
    write_and_cut provisionally 'rm mnt/file; install -m 640 large mnt/file; sync mnt/file'
    cmp large mnt/file
    [ "$(stat -c %a mnt/file)" = 640 ]
    write_and_cut provisionally 'rm mnt/empty; sync mnt'
    [ ! -e mnt/empty ]
    "$CV_BIN/cv" --dir "$cluster" fsck
    "$CV_BIN/cv" local down --force --dir "$cluster"
}

@test "power cut after cp and sync: fsync by a new descriptor keeps what a closed one wrote" {
    cut_after 'cp large small mnt; sync mnt/large mnt/small'
    cmp large mnt/large
    cmp small mnt/small
    "$CV_BIN/cv" local down --force --dir "$cluster"
}

@test "power cut after a synced small file has grown without fsync: its first bytes are there" {
    cut_after 'echo synced >mnt/log; sync mnt/log; cat small >>mnt/log'
    [ "$("$CV_BIN/cv" --dir "$cluster" fs head -c 6 :/log)" = synced ]
    "$CV_BIN/cv" local down --force --dir "$cluster"
}

@test "power cut after the worker's own sync: many small files, which it syncs together, are there" {
    need_power
    power_disk disk 1G
    begin "$CV_BIN"
    "$CV_TOOLS/cv-small" mnt 32 3200 600000 write
    "$CV_BIN/cv" local down --force --dir "$cluster"
    power_cut disk
    power_back disk
    begin "$CV_BIN"
    "$CV_TOOLS/cv-small" mnt 32 3200 600000 read
    "$CV_BIN/cv" local down --force --dir "$cluster"
}

# The fsync of another file takes the index to the disk, and not the pages of the last fills.
load_and_sync_index() { # DIRECTORY
    "$CV_BIN/cv" --dir "$cluster" load -r ":/b/$1"
    dd if=small of=mnt/other conv=notrunc,fsync status=none
}

@test "power cut after small files were fetched in groups: those whose pages are lost are fetched again" {
    make_disk_and_files
    mkdir -p bucket/{1..40}
    begin "$CV_BIN"
    "$CV_BIN/cv" --dir "$cluster" mount "file://$PWD/bucket" :/b --param prefetch=no --param max_staleness=0
    local round torn=0
    for ((round = 1; round <= CUTS || !torn; round++)); do # the worker's own sync may come before a cut
        ((round <= 40))
        head -c 3M /dev/urandom | split -b $((15000 + round)) - "bucket/$round/"
        write_and_cut load_and_sync_index $round
        diff -r "bucket/$round" "mnt/b/$round"
        [ "$(CLUSTER=$cluster worker_metric curvine_worker_damaged_chunks_total)" = 0 ] || ((++torn))
    done
    "$CV_BIN/cv" local down --force --dir "$cluster"
}
