#!/usr/bin/env bats
# Staging keys that no file of this cluster owns.
# run-bats: 25 s
load ../lib
load ../s3
load ../advice
load ../writeback

strays_are_cleaned() { # DIRECTORY COUNT ARGUMENT... of cv mount
    mkdir -p "$1/.curvine-staging-ab-1.d"
    echo lost | tee "$1"/.curvine-staging-ab-1.d/{0,1} "$1"/{.a,removed,z} >/dev/null
    (cd "$1" && seq -f .curvine-staging-ab-%g 2 "$2" | xargs touch)
    up
    c mount --mode fs "${@:3}" :/s
    c trash keep :/s 24h
    c mount :/s m
    [ "$(find m -mindepth 1 | sort | xargs)" = "m/.a m/removed m/z" ]
    rm m/removed
    echo mine >m/.curvine-staging-of-a-user
    saved
    obey STRAY_KEYS "owns: $2;" c sync clean </dev/null
    c health
    [ "$(c sync clean --json </dev/null | jq length)" = $(($2 + 2)) ]
    c sync clean --yes :/s
    healthy
    [ -z "$(find "$1" -name '*-ab-*')" ]
    c trash restore :/s/removed
    saved
    [ "$(cat "$1"/{.a,removed,z,.curvine-staging-of-a-user} | xargs)" = "lost lost lost mine" ]
}

@test "the orphaned keys of a bucket are hidden, reported, and deleted on request; the trash stays" {
    s3_start data
    strays_are_cleaned "$s3_data/data" 40 s3://data "${s3_params[@]}"
}

# bats test_tags=long
@test "orphaned keys are hidden, reported and deleted in a bucket whose listings have no order" {
    s3_start data
    strays_are_cleaned "$s3_data/data" 40 s3://data "${s3_params[@]}" --param order=any
}

@test "more than a page of orphaned keys in a directory are hidden, reported and deleted" {
    strays_are_cleaned store 600 "file://$PWD/store"
}
