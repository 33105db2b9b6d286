#!/usr/bin/env bats
# A time needs its unit, unless the name of its option has one.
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

@test "a time without a clear unit is refused, and changes nothing" {
    echo results >"$BATS_TEST_TMPDIR/file"
    c fs put "$BATS_TEST_TMPDIR/file" :/work/file
    c fs rm :/work/file
    while read -r words; do
        for time in 5000 5M; do
            # shellcheck disable=SC2086
            run -2 c ${words/N/$time}
            has "expected"
        done
    done <<'END'
fs ls :/ --timeout N
log events --since N
trash list --older-than N
trash purge :/work --older-than N
trash keep :/work N
mount update :/work --ttl N
mount update :/store --param max_staleness=N
mount update :/store --rw --param max_dirty_age=N
mount update :/store --rw --param fence=N
backup --every N /backups
load -r :/store --newer N
END
    run -2 c top --once --interval 2
    has "expected"
    c trash list :/work | grep /work/file
    [ "$(c trash keep :/work --json | jq '.[0].keep')" = 86400000 ]
    c mount update :/store --param max_staleness=0
    c trash keep :/work 0
}

@test "an option whose name has the unit takes a bare number, but no M" {
    run -0 c config set log.slow_ms=5000
    run -2 c config set master.history_ms=30
    has "would delete data"
    run -2 c config set master.history_ms=1M
    has "minutes or months"
    run -2 c --set master.trash_ms=1M config show
    has "minutes or months"
}

@test "cv config check refuses an M in a file, and a program that reads the file keeps the default" {
    printf 'master:\n  trash_ms: 1M\n' >"$BATS_TEST_TMPDIR/old.yaml"
    run -1 cv config check "$BATS_TEST_TMPDIR/old.yaml"
    has "old.yaml:2: master.trash_ms: 'M' may mean minutes or months"
    run -0 cv --config "$BATS_TEST_TMPDIR/old.yaml" config show master.trash_ms
    has "ignoring master.trash_ms"
    has 1d
}

@test "cv says once that a bare size counts bytes" {
    run -0 c quota set :/work --detach --bytes 5000
    [ "$(grep -c "5000 has no unit, so it counts bytes" <<<"$output")" = 1 ]
    run -0 c quota set :/work --detach --bytes 5GiB
    lacks "no unit"
}

@test "cv doctor names stored times that nobody can have meant" {
    c mount --mode scratch :/brief
    c trash keep :/brief 30ms
    run -3 c doctor buckets
    has "the trash of :/brief keeps files for only 30 milliseconds"
    c trash keep :/brief 30d
    c doctor buckets
}
