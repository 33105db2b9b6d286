#!/usr/bin/env bats
# A number without a unit keeps its meaning, and cv says which. It never deletes data.
# run-bats: 3 s
load ../lib

setup_file() {
    cluster_new
    export CLUSTER
    cluster_start
    mkdir "$CLUSTER/store"
    cv --dir "$CLUSTER" mount --mode scratch :/work
    cv --dir "$CLUSTER" mount "file://$CLUSTER/store" :/store
}

teardown_file() {
    cluster_remove
}

@test "cv says once how it has read a bare number, and nothing of 0 or of a unit" {
    while IFS='|' read -r words unit; do
        # shellcheck disable=SC2086
        run -0 c ${words/N/5000}
        [ "$(grep -c "5000 has no unit, so it counts $unit" <<<"$output")" = 1 ] || { echo "$words: $output"; false; }
        # shellcheck disable=SC2086
        run -0 c ${words/N/$([ "$unit" = bytes ] && echo 5GiB || echo 5s)}
        [[ $output != *"no unit"* ]]
    done <<'END'
fs ls :/ --timeout N|milliseconds
log events --since N|milliseconds
trash list --older-than N|milliseconds
trash purge :/work --dry-run --older-than N|milliseconds
mount update :/store --param max_staleness=N|milliseconds
config set log.slow_ms=N|milliseconds
quota set :/work --detach --bytes N|bytes
END
    run -0 c mount update :/store --param max_staleness=0
    [[ $output != *"no unit"* ]]
}

@test "a bare number or an M that would delete data is refused" {
    echo results >"$BATS_TEST_TMPDIR/file"
    c fs put "$BATS_TEST_TMPDIR/file" :/work/file
    c fs rm :/work/file
    for words in "trash keep :/work 30" "trash keep :/work 1M" "trash purge :/work --older-than 1" \
        "trash purge :/work --older-than 1M" "mount update :/work --ttl 1M" "config set master.history_ms=30"; do
        # shellcheck disable=SC2086
        run -2 c $words
        has "would delete data"
    done
    c trash list :/work | grep /work/file
    [ "$(c trash keep :/work --json | jq '.[0].keep')" = 86400000 ]

    run -0 c trash keep :/work 172800000
    has "counts milliseconds"
    c trash keep :/work 0
}

@test "cv doctor names stored times that nobody can have meant" {
    c mount --mode scratch :/brief
    c trash keep :/brief 30ms
    c mount update :/store --param max_staleness=60
    run -3 c doctor buckets
    has "the trash of :/brief keeps files for only 30 milliseconds"
    has "max_staleness=60, which counts milliseconds"
    c trash keep :/brief 30d
    c mount update :/store --param max_staleness=60s
    c doctor buckets
}
