# run-bats: 45 s, once
# What a release stored opens whole with the programs of today, is written on, and stays so: tests/compat/makers/make-0.1 made it.
load ../lib
load ../../compat/cluster

setup() {
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    command -v xz >/dev/null || skip "needs xz"
}

# The stored cluster NAME, here, with these OPTIONS of the master.
open_stored() {
    stored=$CV_ROOT/tests/compat/stored/$1
    tar --no-same-owner -xf "$stored.tar.xz"
    cp -r master/rows rows
    config
    sed -i "s/^master:$/&\n  ${2:-}/" curvine.yaml
    up
}

# Everything that was there is there, and nothing else. FIRST: the line to begin with; the first is the root directory.
is_whole() {
    describe | comparable | tail -n "+${1:-1}" >found
    comparable <"$stored.manifest" | tail -n "+${1:-1}" | diff - found
}

# Writes beside what is there, raises the feature level, starts again: and all is as it was.
goes_on() {
    [ "$(id -u)" = 0 ] || own_root "unix:$PWD/run/master.sock"
    c fs mkdir :/today
    seq 30000 >today
    c fs put today :/today/large
    c upgrade finish
    down
    up
    c fs cat :/today/large | cmp - today
    c fs rm -r :/today
    is_whole 2
}

# Each row of the database DIR is written again as it stands there, byte for byte; there are at least LEAST.
rows_same() {
    "$CV_TOOLS/cv-rows" "$1" $CLUSTER >rows.txt || { grep '  ' rows.txt; return 1; }
    [ "$(wc -l <rows.txt)" -ge "$2" ]
}

@test "a cluster of the first release that was stopped opens whole, also what was loaded from a store that is gone" {
    open_stored 0.1-stopped
    rows_same rows 100
    is_whole
    goes_on
    [ "$(id -u)" = 0 ] || return 0
    # Writes on what the first release wrote.
    c fs cat :/names/content >before
    c fs cp :/names/content :/names/copy
    c fs truncate --size 100 :/names/content
    c fs cat :/names/content | cmp - <(head -c 100 before)
    c fs cat :/names/copy | cmp - <(cat before)
    c fs mv :/names/hard :/names/moved
    [ "$(c fs stat :/names/sub/same -o json | jq .links)" = 2 ]
}

@test "a cluster of the first release that was killed while it was written to opens with all it had acknowledged" {
    open_stored 0.1-killed
    is_whole
    goes_on
    down
    rows_same master/rows 50
}

@test "a migrated cluster of the first release has bundles, locks and jobs without cv upgrade finish" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    open_stored 0.1-stopped
    [ "$(id -u)" = 0 ] || own_root "unix:$PWD/run/master.sock"
    mkdir a
    CV_TEST_BOUNDS=client_gather_bytes=2097152 start a cv-fuse -c curvine.yaml :/ "$PWD/a"
    until_ok 20 grep -q ': ready$' a.log
    cp worker/identity .
    seq 3000 >small
    until_ok 20 eval 'cp small "a/$EPOCHREALTIME" && ! cmp identity worker/identity'
    start holder flock --no-fork a/lock sh -c 'echo holds; exec sleep 600'
    until_ok 20 eval 'c fs locks :/lock | grep holds'
    stop holder
    stop a
    run -0 c load -r :/bucket
    has "load: 4 files"
    [ "$(c jobs list -o json | jq length)" = 1 ]
}

@test "a block store of format 2 opens with its bundled files" {
    open_stored store2
    local n
    for n in {1,2}{2,4}000; do c fs cat ":/$n" | cmp - <(seq "$n" | head -c "$n"); done
    c fs cat :/23000 | cmp - <(seq 23000 | head -c 23000; echo more)
    [ "$(id -u)" != 0 ] || c fsck
}

@test "a cluster of feature level 4 opens with its holes, ACLs, settings, jobs, trash and unsaved files" {
    open_stored level4
    rows_same rows 20
    grep -q '^record .*fill_parallel' rows.txt
    is_whole
    c config list --json | jq -e 'map(.key + "=" + .value) == ["worker.fill_parallel=3", "log.slow_ms=5s"]'
    [ "$(id -u)" = 0 ] || return 0
    c jobs list --json | jq -e 'map(.state) == ["done", "done"]'
    c sync resume :/mirrored
    c sync flush
    local name
    for name in flushed logged; do
        c fs du :/$name/holes --json | jq -e '.[0] | .bytes == 3145728 and .space == 2097152'
        run -1 c fs rm :/$name/immutable
        seq 2000 | cmp - mirrored/unsaved-$name
        [ "$(date +%Y)" -lt 2036 ] || continue # a trash keeps for ten years at most
        c trash restore :/scratch/trashed-$name
        [ "$(c fs cat :/scratch/trashed-$name)" = $name ]
    done
    down
    rows_same master/rows 30
}

@test "a cluster of feature level 5 opens with the own directories of a dead host, and with unfinished changes of a bucket" {
    open_stored level5 'lease_ms: 500ms\n  own_dir_ms: 1s'
    rows_same rows 15
    grep -q '^slot .*delegation_count 1' rows.txt
    grep -q '^writeback .*unfinished-flushed' rows.txt
    local name
    for name in {given,held}-{flushed,logged}; do
        [ "$(c fs cat ":/$name/small")" = "$name" ]
        c fs cat ":/$name/sub/large" | cmp - <(seq 3000)
    done
    [ "$(id -u)" = 0 ] || return 0
    c sync flush
    [ "$(c fs ls :/rw --json | jq length)" = "$(find mirrored -mindepth 1 | wc -l)" ]
    c fsck
}

@test "a cluster of feature level 6 opens, and keeps the files whose write failed out of the bucket" {
    open_stored level6
    rows_same rows 8
    [ "$(id -u)" = 0 ] || return 0
    c sync resume :/back
    local name
    for name in flushed logged; do
        until_ok 30 eval "c sync errors | grep failed-$name | grep 'a write to this file failed'"
        until_ok 20 test -e mirrored/private-$name
        seq 3000 | cmp - mirrored/private-$name
        [ "$(stat -c %a mirrored/private-$name)" = 600 ]
        [ ! -e mirrored/failed-$name ]
        c sync retry --overwrite :/back/failed-$name
        until_ok 20 test -e mirrored/failed-$name
        c fs cat :/back/failed-$name | cmp - mirrored/failed-$name
    done
    c fsck
}
