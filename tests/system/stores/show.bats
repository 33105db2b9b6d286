#!/usr/bin/env bats
# cv mount show reads back what was set, and the mistakes of a first cv mount get advice.
# run-bats: 3 s

load ../lib
load ../s3

setup_file() { s3_install; }

teardown() {
    cluster_stop
    end_started
}

row() { c mount show "$1" --json | jq -r --arg name "$2" '.[] | select(.name == $name) | "\(.value) \(.origin)"'; }

@test "each parameter has its value and origin, and no secret is shown" {
    s3_start data
    s3_fill data d/ 1
    cluster_start --capacity 256MiB
    c mount s3://data :/lake "${s3_params[@]}" --param max_staleness=47m
    [ "$(row :/lake/d max_staleness)" = "47m attachment" ]
    [ "$(row :/lake endpoint)" = "$s3_endpoint attachment" ]
    [ "$(row :/lake secret_key)" = "(hidden) attachment" ]
    [ "$(row :/lake addressing)" = "path default" ]
    c mount update :/lake --param max_staleness=
    [ "$(row :/lake max_staleness)" = "60s default" ]
    run -0 c mount show --all -o wide :/lake
    has budget
    lacks "$s3_secret"
    c mount --mode scratch --ttl 3d :/work
    [ "$(row :/work ttl)" = "3d attachment" ]
    [ "$(row :/work max_staleness)" = "" ]
    run -1 c mount show :/elsewhere

    run -1 c mount s3://data :/tls "${s3_params[@]:2}" --param endpoint="${s3_endpoint/http/https}"
    has "write the endpoint with http://"
    run -2 c mount list
    has "without arguments"
    run -2 c mount --mode write s3://data :/rw "${s3_params[@]}"
    has "read-only, rw, fs"
}
