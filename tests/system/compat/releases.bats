#!/usr/bin/env bats
# What the releases from 0.2 on stored and offered is still there: tests/compat/makers/make-release made the files.
# run-bats: 70 s, once, defaults
load ../lib
load ../../compat/cluster

COMPAT=$CV_ROOT/tests/compat

# opens_whole CLUSTER NAME...: a stored cluster, with the files of these names.
opens_whole() {
    local name n
    tar --no-same-owner -xf "$COMPAT/stored/$1.tar.xz"
    cp -r master stored
    "$CV_TOOLS/cv-rows" stored/rows $CLUSTER >rows.txt
    grep -q '^writeback ' rows.txt
    [ "$(sqlite3 stored/sync.db 'pragma user_version')" = 2 ]
    [ -n "$(find worker/bundles -type f)" ]
    config
    up
    describe | comparable >found
    comparable <"$COMPAT/stored/$1.manifest" | diff - found
    for name in "${@:2}"; do
        for n in 11000 12000 13000; do c fs cat ":/$name/$n" | cmp - <(seq $n | head -c $n); done
        [ ! -e "mirrored/unsaved-$name" ]
    done
    [ "$(id -u)" = 0 ] || return 0
    c sync resume :/back
    c sync flush
    for name in "${@:2}"; do
        seq 2000 | cmp - "mirrored/unsaved-$name"
        until_ok 20 in_history "unsaved-$name"
        [ "$(date +%Y)" -lt 2036 ] || continue # a trash keeps for ten years at most
        c trash restore ":/scratch/trashed-$name"
        [ "$(c fs cat ":/scratch/trashed-$name")" = "$name" ]
    done
    in_history saved # sync.db was continued, not replaced
    c fsck
}

in_history() { sqlite3 -readonly master/sync.db 'select key from history' | grep -x "$1"; }
settings() { c config list --json | jq -r 'map(.key + "=" + .value) | sort | join(" ")'; }

@test "a stopped cluster opens with its unsaved files, sync.db, bundles, trash and settings" {
    opens_whole 0.2-stopped stopped
    [ "$(settings)" = worker.fill_parallel=3 ]
}

@test "a killed cluster of 0.2 opens with its files and settings" {
    opens_whole 0.2-killed stopped killed
    [ "$(settings)" = "log.slow_ms=5s worker.fill_parallel=3" ]
}

has_rotated() {
    [ "$(id -u)" = 0 ] || return 0
    [ "$(cat mirrored/latest mirrored/new-name | xargs)" = "step2 renamed" ]
    seq 3000 | cmp - mirrored/step2/shard
    [ ! -e mirrored/step2.tmp ]
    # Unpacked files count as written by another program, so the removal runs and spares this one.
    until_ok 20 in_history step1/shard
    [ "$(cat mirrored/step1/shard)" = shard1 ]
}

@test "a stopped cluster of 0.3 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.3-stopped stopped
    has_rotated
}

@test "a killed cluster of 0.3 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.3-killed stopped killed
    has_rotated
}

@test "a stopped cluster of 0.4 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.4-stopped stopped
    has_rotated
}

@test "a killed cluster of 0.4 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.4-killed stopped killed
    has_rotated
}

@test "a stopped cluster of 0.5 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.5-stopped stopped
    has_rotated
}

@test "a killed cluster of 0.5 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.5-killed stopped killed
    has_rotated
}

@test "a stopped cluster of 0.6 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.6-stopped stopped
    has_rotated
}

@test "a killed cluster of 0.6 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.6-killed stopped killed
    has_rotated
}

@test "a stopped cluster of 0.7 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.7-stopped stopped
    has_rotated
}

@test "a killed cluster of 0.7 opens, and finishes its rotation of checkpoints" {
    opens_whole 0.7-killed stopped killed
    has_rotated
}

@test "a configuration that sets every option is accepted" {
    local options=0 added dropped
    for release in 0.2 0.3 0.4 0.5 0.6 0.7; do
        added=$(grep -c "^$release [^ ]* option " "$COMPAT/interface.txt" || true)
        dropped=$(grep -c "^[^ ]* $release option " "$COMPAT/interface.txt" || true)
        options=$((options + added - dropped))
        [ "$(grep -c '^  ' "$COMPAT/stored/$release.yaml")" = "$options" ]
        cv config check "$COMPAT/stored/$release.yaml"
        for program in cv-journal cv-master cv-worker cv-fuse; do $program -c "$COMPAT/stored/$release.yaml" --check-config; done
    done
}

@test "options and their defaults, commands, flags, metrics and their operations are all there" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    FUSE_PORT=$(free_port) "$COMPAT/interface" "$(mktemp -d "$CV_TMP"/cv-bats-XXXXXX)/c" >today.txt 3>&-
    grep -v '^#' "$COMPAT/interface.txt" | cut -d' ' -f3- | LC_ALL=C sort -u >released.txt
    local gone=(
        "op fuse curvine_fuse_op_seconds notify_reply" # the kernel no longer gets the question
        "op master curvine_master_op_seconds move_begin" # only a cv that is now refused sent it
        "op master curvine_master_op_seconds move_end"   # the same
        "option fuse.passthrough = false"              # now checked, and so the default
        "option journal.listen = 0.0.0.0"              # now IPv6, too
        "option master.connections_max = 16384"        # now higher
        "option master.listen = 0.0.0.0"               # now IPv6, too
        "option master.replicas = 1"                   # now 0, which means 1 in the clusters of 0.2
        "option master.sessions_max = 100000"          # now higher
        "option worker.buffer_bytes = 256MiB"          # now by the host's size, and no lower
        "option worker.connections_max = 16384"        # now higher
        "option worker.fill_parallel_total = 128"      # now 0, which means 128 or more
        "option worker.listen = 0.0.0.0"               # now IPv6, too
        "option worker.repair_rate = 200MiB"           # now by the size of the disks
        "option worker.scrub_rate = 8MiB"              # likewise
    )
    LC_ALL=C comm -23 released.txt today.txt | diff <(printf '%s\n' "${gone[@]}") -
}
