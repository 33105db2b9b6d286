#!/usr/bin/env bats
# Listings of stores that are old or odd (tests/s3/fault-proxy), by cv-ufs (tests/support/tools) and through a cluster.
# run-bats: 15 s
load ../lib
load ../mock
load ../s3

teardown() {
    cluster_stop
    end_started
}

ufs() { # OPTION... URI COMMAND...
    "$CV_TOOLS/cv-ufs" "${params[@]}" "$@"
}

# lister FORM: such a store, new.
lister() {
    printf '%s\t{"etag": "e"}\n' d/{000..024} d/e/{0,1} f >keys
    mock_start s3 --objects keys --repeats-prefix
    [ ! -e proxy.log ] || { stop proxy && rm proxy.log; }
    s3_proxy --page 4 --listing "$@"
    params=(--param endpoint="$s3_proxy_endpoint")
}

names() {
    printf 'd/%03d\n' {0..24}
}

# bats test_tags=long
@test "listings of the first version, without tokens, and with empty pages are whole, from any key on" {
    for form in first refuses no-token empty; do
        lister $form
        ufs s3://data list d/ | awk '{ print $4 }' | diff - <(names; echo d/e/)
        ufs --recursive s3://data list d/ | awk '{ print $4 }' | diff - <(names; echo d/e/0; echo d/e/1)
        ufs --after d/009 s3://data list d/ | awk '{ print $4 }' | diff - <(names | tail -n 15; echo d/e/)
        run -0 ufs --after d/ s3://data list
        [ "$output" = "file 1 e f" ]
        run -0 ufs --after d/003 --max 6 s3://data list d/
        [ "${lines[5]}" = "file 5 e d/009" ]
        [ "${lines[6]}" = more ]
        run -0 ufs s3://data stat d/e
        has "dir "
        run -1 ufs s3://data stat d/x
        has ENOENT
    done
}

@test "a listing that does not get on ends with an error that says where" {
    for form in repeats stuck; do
        lister $form
        run -1 timeout $((20 * ${CV_PATIENCE:-1})) "$CV_TOOLS/cv-ufs" "${params[@]}" s3://data list d/
        has "the service says that there are more keys behind 'd/003', and does not list them"
        [ "$(grep -c GET proxy.log)" -le 4 ]
    done
}

@test "the bucket of an old service is attached and read" {
    lister first --page 10
    cluster_start
    cv --dir c mount s3://data :/s "${params[@]}"
    [ "$(cv --dir c fs ls :/s/d -o json | jq length)" = 26 ]
    [ "$(cv --dir c fs cat :/s/d/017 :/s/d/e/1)" = "d/017d/e/1" ]
    # Asked in the old way at once, but for what it was learned from.
    [ "$(grep -c list-type=2 proxy.log)" -le 2 ]
}
