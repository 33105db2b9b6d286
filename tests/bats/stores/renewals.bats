#!/usr/bin/env bats
# Readers of a tree whose listings have expired. A program has listed it, so each directory on a path needs its listing.
# run-bats: 85 s
load ../lib
load ../gateway
load ../inventory

listed() { # [OPTION...]
    inventory
    attach --param max_staleness=1h "$@"
    mount_data
    c fs ls -R :/data >/dev/null
}

expire() { # SECONDS
    c mount update :/data --param max_staleness="$1s"
    sleep "$1.1" # the promise itself
    count_anew
    began=$SECONDS staleness=$1
}

periods() { # that have begun since then, on a slow machine
    echo $(((SECONDS - began) * 5 / (staleness * 4) + 1))
}

shuffled_stat() { # COUNT FORMAT
    cut -f1 keys | shuf -n "$1" --random-source=<(seq "${SEED:-1}" 999999 | gzip) |
        (cd m && xargs -P 4 -n 100 stat -c "$2")
}

costs_twice_its_pages() {
    listed
    sed -i 's/$/\t{"size": 77}/' keys
    expire 12
    [ "$(shuffled_stat 1600 %s | grep -cx 77)" = 1600 ]
    echo "# $(requests LIST) LISTs and $(requests HEAD) HEADs for 20 pages" >&3
    [ "$(price)" -le $((20 * 25 * $(periods))) ]
    c mount update :/data --param max_staleness=never
    [ "$(c fs ls -R :/data | grep -c 'f[0-9]$')" = 20000 ]
}

@test "shuffled readers of an expired tree share one flat listing" {
    printf '%s\n' set/p{100..199}/d{10..29}/f{0..9} >keys
    costs_twice_its_pages
}

@test "so do those of many directories in one" {
    printf '%s\n' set/d{1000..2999}/f{0..9} >keys
    costs_twice_its_pages
}

@test "so do those of a writable attachment, and no file costs a second HEAD" {
    printf '%s\t{"meta": {"mode": "33152"}}\n' set/d{100..299}/f{1..6} >keys
    listed --rw
    expire 6
    [ "$(shuffled_stat 1200 %a | grep -cx 600)" = 1200 ]
    echo "# $(requests LIST) LISTs and $(requests HEAD) HEADs" >&3
    [ "$(requests LIST)" -le $((15 * $(periods))) ]
    [ "$(counted | grep -c '^HEAD .*/f[1-6]')" -le $((40 * $(periods))) ]
}

@test "a renewal shows no object without its mode, and describes none that nobody wants" {
    printf '%s\t{"size": 0}\n' set/{a,b}{10..29}/d/{,f} >keys
    listed --rw
    printf '%s\t{"time": 1804067200, "meta": {"mode": "33152"}}\n' set/{a,b}{10..29}/d/f set/c/{1000..1499} >new
    printf '%s\t{"time": 1804067200, "size": 0, "meta": {"mode": "16832"}}\n' set/{a,b}{10..29}/d/ >>new
    mv new keys
    expire 3
    [ "$(stat -c %a m/set/{b,a}{29..10}/d{,/f} | xargs -n 2 | uniq)" = "700 600" ] # backwards, so that it is no walk
    counted | grep '^LIST ' | grep -qv delimiter
    [ "$(counted | grep -c '^HEAD .*/set/c/1')" -le $((40 * $(periods))) ]
}

@test "cv top tells when the metadata of the objects does not fit into memory" {
    CV_TEST_BOUNDS=ufs_times=64 up
    printf '%s\n' f{100..199} >keys
    listed --rw
    until_ok 20 eval 'c top --once --json events | grep -q "repeat their HEADs"'
}
