#!/usr/bin/env bats
# Readers of a tree whose listings have expired. A program has listed it, so each directory on a path needs its listing.
# run-bats: 100 s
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

# bats test_tags=long
@test "shuffled readers of an expired tree share one flat listing" {
    printf '%s\n' set/p{100..199}/d{10..29}/f{0..9} >keys
    costs_twice_its_pages
}

# bats test_tags=long
@test "shuffled readers of many directories in one share a flat listing" {
    printf '%s\n' set/d{1000..2999}/f{0..9} >keys
    costs_twice_its_pages
}

@test "shuffled readers of a writable attachment share a flat listing, and no file costs a second HEAD" {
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
    printf '%s\t{"time": 1804067200, "size": 0, "meta": {"mode": "16832", "uid": "'"$UID"'"}}\n' set/{a,b}{10..29}/d/ >>new
    mv new keys
    expire 3
    [ "$(stat -c %a m/set/{b,a}{29..10}/d{,/f} | xargs -n 2 | uniq)" = "700 600" ] # backwards, so that it is no walk
    counted | grep '^LIST ' | grep -qv delimiter
    [ "$(counted | grep -c '^HEAD .*/set/c/1')" -le $((40 * $(periods))) ]
}

# A new leader has no fresh listing. Four directories pay for the first page, and then the renewal waits for readers.
begin_renewal() { # DIRECTORY...
    kill_and_start master
    count_anew
    for name; do c fs ls ":/data/set/$name" >/dev/null; done
    until_ok 20 has_flat_pages 1
}

has_flat_pages() { [ "$(counted | grep '^LIST ' | grep -cv delimiter)" = "$1" ]; }

shows_the_store() {
    awk 'FILENAME == "keys" { there[$1] = 1 }
        /^(PUT|DELETE) .* 20.$/ { there[substr($3, length("/data/") + 1)] = $1 == "PUT" }
        END { for (key in there) if (there[key]) print key }' keys inventory.log | sort >stored
    (cd m && find set -type f) | sort | diff stored -
}

# bats test_tags=long
@test "readers that wait for a page get the new objects although it fails, at once or after retries" {
    printf '%s\n' set/d{10..49}/f{10..39} >keys # the first page ends in d43
    listed
    for refusal in 403 500; do
        sed -i "s/\t.*//; s/\$/\t{\"size\": $refusal}/" keys
        echo $refusal >refuse
        c umount m
        begin_renewal d{13..10}
        c mount :/data m
        [ "$(requests REFUSED)" = 0 ]
        printf '%s\n' m/set/d{43..49}/f39 | timeout 60 xargs -P 7 -n 1 stat -c %s >sizes
        [ "$(grep -cx $refusal sizes)" = 7 ]
        [ "$(requests REFUSED)" -gt 0 ]
        shows_the_store
    done
}

# The witness is fresh, so only the renewal can bring its new object. It is the last whole directory of the page.
import_next_page() { # EXPIRED WITNESS
    echo "set/$2/witness" >>keys
    stat "m/set/$1/f10" >/dev/null
    until_ok 20 eval "c fs ls :/data/set/$2 | grep witness"
}

@test "a writer between two pages of a renewal loses no file, and gets no old one back" {
    printf '%s\n' set/a{10..59}/f{10..29} set/b{10..99}/f{10..29} >keys # the first page ends before b10
    listed --rw --param attributes=none
    begin_renewal b{99,59,58,10}
    echo new >new
    c fs put new :/data/set/b10/early
    has_flat_pages 1
    import_next_page b30 b58 # it ends inside b59

    c fs rm :/data/set/b59/f10
    for name in early f11; do c fs put new :/data/set/b59/$name; done
    has_flat_pages 2
    import_next_page b80 b99

    shows_the_store
    [ ! -e m/set/b59/f10 ]
    for name in b10/early b59/{early,f11}; do cmp new "m/set/$name"; done
}

@test "cv top reports when the metadata of the objects does not fit into memory" {
    CV_TEST_BOUNDS=ufs_times=64 up
    printf '%s\n' f{100..199} >keys
    listed --rw
    until_ok 20 eval 'c top --once --json events | grep -q "repeat their HEADs"'
}
