#!/usr/bin/env bats
# One flat listing renews an expired tree (tests/system/stores/renewals.bats). Here its pages have 20 keys.
# run-bats: 90 s

load ../system/lib
load ../system/stores
load clouds

teardown() { end_cloud_test; }

put() { for key; do store put "set/$key" /dev/null >/dev/null; done; }
has_flat_page() { tail -n +"$seen" "$name.log" | grep -Ei 'max-?(results|keys)=' | grep -qv delimiter; }

listed() { # [OPTION...]
    touch short
    cluster_start --capacity 256MiB
    c mount "$uri" :/data "${params[@]}" --param max_staleness=1h "$@"
    c fs ls -R :/data >/dev/null
}

# A new leader has no fresh listing. Four directories pay for the first page, and then the renewal waits for readers.
begin_renewal() { # DIRECTORY...
    kill_and_start master
    seen=$(($(wc -l <"$name.log") + 1))
    for directory; do c fs ls ":/data/set/$directory" >/dev/null; done
    until_ok 20 has_flat_page
    mkdir m
    c mount :/data m
}

shows_the_store() {
    store --recursive list | cut -d' ' -f4- | grep -v '/$' | sort >stored
    (cd m && find set -type f) | sort | diff stored -
}

renews() { # CLOUD
    name=$1
    cloud "$name"
    put d{10..29}/f{1..4} # the first page ends before d15
    listed --rw
    store delete set/d21/f1
    store --attributes=600:1:2:0 put set/d27/private /dev/null
    begin_renewal d{15..12}
    c fs put - :/data/set/d15/early <<<new
    c fs rm :/data/set/d14/f4
    stat m/set/d{17,28,22,26,19}/f2 >/dev/null
    [ "$(stat -c %a m/set/d27/private)" = 600 ]
    shows_the_store
    [ "$(cat m/set/d15/early)" = new ]
}

@test "Azure" { renews az; }
@test "Azure with a hierarchical namespace" { renews hns; }
@test "Google" { renews gs; }
@test "Alibaba" { renews oss; }

@test "Azure: a page that ends with a folder of Hadoop hides no name beside it" {
    name=wasbs
    cloud $name
    store mkdir set/e/table
    uri=az://data
    put {a,b,c}/f{1..3} e/{f{0..9},table.csv} f/f1
    listed
    begin_renewal e c b a
    stat m/set/f/f1 >/dev/null
    shows_the_store
}
