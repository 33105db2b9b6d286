#!/usr/bin/env bats
# cv bench: what it does and reports, and that it leaves nothing. No test looks at a speed.
# run-bats: 15 s, long
load ../lib
load ../live
load ../s3

TINY=(-T 3 -n 20 --small 8KiB --size 384KiB --block 64KiB)
COUNTS='[.tests[] | "\(.test) \(.ops)"] == ["create 20", "stat 20", "open 20", "rename 20", "delete 20", "small write 20",
    "small read 20", "big write 6", "big read 6"]'

setup_file() {
    s3_install
    live_up --capacity 64MiB
}

@test "the same tests run through the library, a mount and a local directory, and leave nothing" {
    mkdir local
    for target in :/ "$MNT" local; do
        c bench "$target" "${TINY[@]}" --runs 2 --save run.json | grep 'random write'
        jq -e ".tests |= .[:9] | $COUNTS" run.json
        jq -e 'all(.tests[]; .ops_per_s > 0 and 0 < .p50 and .p50 <= .p90 and .p90 <= .p99 and .p99 <= .max)' run.json
    done
    [ "$(jq -r .through run.json)" = "$(findmnt -no FSTYPE -T local | tail -n 1)" ]
    [ -z "$(ls -A local)$(c fs ls -1 :/)" ]
    shows '.through == "library" and [.tests[].test] == ["random read", "random write"]' bench :/ "${TINY[@]}" --only random
}

@test "Ctrl-C, --timeout and a full cache end it, and it removes its files" {
    mkdir local
    for target in :/ local; do
        start bench cv --dir "$CLUSTER" bench $target --only meta -n 100000000
        until_ok 20 eval '{ c fs find :/; find local; } | grep -q file-'
        stop bench INT
        [ "$stopped" = 1 ]
    done
    [ "$(grep -c 'cv bench: interrupted' bench.log)" = 2 ]
    run -1 c bench local --only meta -n 100000000 --timeout 100ms
    has "stopped at --timeout"
    run -1 c bench :/ --only big -T 1 --size 128MiB
    has "a smaller --size"
    [ -z "$(ls -A local)$(c fs ls -1 :/)" ]
}

@test "wrong arguments are refused before anything runs" {
    for arguments in "" ". ." ". -T 0" ". -T 1K" ". --size 1000" ". --size 1MiB" ". --only meta," ". --runs 99" ":x" ":/ --direct" \
        s3://b "ufs" "ufs ." "ufs file://$PWD --only meta" "compare a" "compare a b --at-least nan"; do
        # shellcheck disable=SC2086
        run -2 c bench $arguments
    done
    run -1 c bench missing
    has "No such file or directory"
    run -1 c bench . --save missing/run.json
    has "--save missing/run.json"
}

@test "bench ufs has a row for each layer, and leaves bucket, namespace and mounts as they were" {
    local layers='["cache", "mount", "network", "store"]' names
    [ -z "$(no_fuse)" ] || layers='["cache", "network", "store"]'
    names=$(c fs ls -1 :/)
    mkdir -p bucket/sub tmp
    TMPDIR=$PWD/tmp shows "[.tests[].test | split(\" \")[0]] | unique == $layers" bench ufs "file://$PWD/bucket" --size 2MiB
    [ "$(find bucket tmp -name '*cv-bench*')" = "" ]
    head -c 3500000 /dev/urandom >bucket/sub/theirs
    shows '.workload.size == 3145728 and all(.tests[]; .test != "store write") and any(.tests[]; .test == "cache read" and .ops == 3)' \
        bench ufs "file://$PWD/bucket" --object sub/theirs --only store,cache
    [ "$(stat -c %s bucket/sub/theirs)" = 3500000 ]
    run -1 c bench ufs "file://$PWD/bucket" --object sub
    has "Is a directory"
    [ "$(c fs ls -1 :/)" = "$names" ]
}

@test "bench ufs uploads to a real bucket and deletes its object; wrong keys are named" {
    s3_start data
    shows '[.tests[].test][:5] == ["store write", "store stat", "store read", "store random", "cache cold read"]' \
        bench ufs s3://data/tmp "${s3_params[@]}" --size 2MiB --only store,cache
    [ -z "$(find "$s3_data" -type f -name 'cv-bench-*')" ]
    run -1 c bench ufs s3://data "${s3_params[@]:0:4}" -p access_key=wrong -p secret_key=hush-hush --size 1MiB --only store
    has "store write in s3://data"
    lacks hush-hush
}

@test "two runs are compared, whichever way their files were saved" {
    c bench . "${TINY[@]}" --only meta --json >first.json
    jq '.tests[0].ops_per_s *= 2 | .tests[1].ops_per_s /= 2 | .tests[2] |= (.ops_per_s *= 1.2 | .spread_percent = 30) | del(.tests[4])' first.json |
        sed 's/$/\r/' | iconv -t UTF-16 >second.json
    shows 'map(.verdict) == ["faster", "slower", "same", "same"] and (.[0].ratio * 100 | round) == 200' bench compare first.json second.json
    run -1 c bench compare --at-least 0.9 first.json second.json
    has "1 of 4 tests are below 0.90x"
    has "only one run has"
    run -0 c bench compare first.json <(jq '.workload.threads = 9' first.json)
    has "differ in threads or sizes"
    for bad in "" "[]" '{"tests": [{"test": "create"}]}' "$(head -c 300 first.json)"; do
        echo "$bad" >bad.json
        run -1 c bench compare first.json bad.json
        has "read 'bad.json'"
    done
}
