#!/usr/bin/env bats
# What a full cache keeps, and what it says about its space. tests/unit/block/test_block_traces.c has the hit rates.
# run-bats: 45 s
load ../lib

teardown() {
    cluster_remove
}

begin() {
    mkdir -p store
    cluster_new
    cluster_start --capacity 256MiB
    c mount "file://$PWD/store" :/data
    c mount --mode scratch :/rl
}

files() { # NAME MIB KIB_OF_EACH
    mkdir -p "store/$1"
    head -c "$2M" /dev/zero | tr '\0' x | split -b "$3k" -a 4 -d - "store/$1/"
}

epoch() { # NAME
    local names=("store/$1"/*)
    c fs cat "${names[@]/#store/:/data}" >/dev/null
}

is_cached() { c load -r --check --require-all ":/data/$1"; }
put() { head -c "$1M" /dev/zero | tr '\0' x | c fs put - "$2"; } # MIB PATH
has_mib() { c fs df --json | jq -ne "input[-1].$1 / 1048576 | debug | . >= $2 and . < $2 + 2"; } # PART MIB
await_beats() { await_heartbeats "$(http_ports worker "$CLUSTER/curvine.yaml")"; }
in_trash() { c trash list :/rl --json | jq -r '[.[].path | ltrimstr("/rl/")] | join(" ")'; }

# Leaves 180 MiB in the trash, in the files v1 to v9.
fill_trash() {
    for v in {1..9}; do put 20 :/rl/v$v; done
    c fs rm :/rl/v{1..9}
    until_ok 30 has_mib trash 180
}

@test "a load displaces an idle set, and not itself" {
    files old 220 4096
    files new 160 100
    begin
    for _ in 1 2 3; do epoch old; done
    c load -r :/data/new
    is_cached new
}

@test "a first epoch displaces an idle set, and not itself" {
    files old 220 4096
    files new 60 100
    begin
    for _ in 1 2 3; do epoch old; done
    epoch new
    is_cached new
}

@test "a load that does not stay fails, and names what holds the space" {
    files pinned 160 4096
    files new 120 4096
    begin
    c pin -r :/data/pinned
    until_ok 30 has_mib pinned 160
    run -1 c load -r :/data/new
    has "the cache of 256 MiB holds 160 MiB pinned, 0 B waiting for upload, 0 B scratch, 0 B trash"
    has "pinned files hold 160 MiB of 256 MiB: cv unpin"
}

@test "a pin that scratch space leaves no room for names that, and not the pins" {
    files new 120 4096
    begin
    put 160 :/rl/large
    until_ok 30 has_mib scratch 160
    run -1 c pin -r :/data/new
    has "scratch space holds 160 MiB of 256 MiB"
    lacks "cv unpin"
}

@test "the trash takes free space, and its oldest files yield to a load" {
    files new 120 4096
    begin
    fill_trash
    await_beats
    has_mib trash 180
    c load -r :/data/new
    is_cached new
    run -0 in_trash
    lacks v1
    has v9
}

@test "the trash yields to a pin" {
    files new 120 4096
    begin
    fill_trash
    c pin -r :/data/new
    is_cached new
}

@test "removed weights do not displace a data set in use" {
    files set 64 4096
    begin
    c load -r :/data/set
    for v in {1..14}; do
        put 20 :/rl/v$v
        ((v < 3)) || c fs rm :/rl/v$((v - 2))
        await_beats
        sleep 1 # the trainer's pace
    done
    is_cached set
    run -0 in_trash
    has v12
}

@test "df, the status and top show the same parts, which add up to the capacity" {
    files cached 50 4096
    files pinned 30 4096
    mkdir out
    begin
    c mount --mode fs "file://$PWD/out" :/out
    c sync pause :/out
    c load -r :/data/cached
    c pin -r :/data/pinned
    put 10 :/out/waits
    put 20 :/rl/lives
    put 40 :/rl/removed
    c fs rm :/rl/removed
    for part in "trash 40" "scratch 20" "upload 10" "pinned 30" "cached 50"; do until_ok 30 has_mib $part; done
    parts='[.cached, .pinned, .upload, .scratch, .trash, .empty]'
    c fs df --json | jq -c ".[-1] | $parts" >parts.json
    [ "$(jq add parts.json)" = $((256 << 20)) ]
    c fs df | grep -E '^all .* 5[89]% '
    [ "$(c cluster status --json | jq -c "$parts")" = "$(<parts.json)" ]
    run c cluster status
    has "256 MiB: 50.0 MiB cached, 30.0 MiB pinned, 10.0 MiB waiting for upload, 20.0 MiB scratch, 40.0 MiB trash, 106 MiB free"
    [ "$(c top --once --json | jq -c '.cluster | [.cached_bytes, .pinned_bytes, .to_upload_bytes, .scratch_bytes, .trash_bytes, .free_bytes]')" = "$(<parts.json)" ]
    c top --once | grep -E 'cached 50.0M +pinned 30.0M +upload 10.0M +scratch 20.0M +trash 40.0M +free 106M'
    kill_and_start master # a new leader counts the trash again
    until_ok 30 has_mib trash 40
    c trash restore :/rl/removed
    until_ok 30 has_mib scratch 60
    has_mib trash 0
}
