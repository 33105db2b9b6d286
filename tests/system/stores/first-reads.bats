#!/usr/bin/env bats
# First reads through a mount, in a cache that is empty, full of stale data, or mostly a neighbour's hot set.
# A small load fits beside that hot set, and a large one does not.
# run-bats: 25 s
load ../lib
load ../s3
load ../distant

FILE=m/set/d000/f0000

teardown() {
    [ -z "${held:-}" ] || exec {held}<&-
    cluster_stop
    end_started
    [ -z "${BATS_TEST_COMPLETED:-}" ] || rm -rf c # the caches of all tests together would fill the memory
}

read_hot() {
    xargs cv --dir c fs cat <hot >/dev/null
}

prepare() { # empty|stale|hot
    [ "$1" = empty ] || objects stale 2 $((cache_mib * 6 / 10 / 8)) $((8 << 20)) >/dev/null
    [ "$1" != hot ] || objects hot 1 $((cache_mib * 6 / 10 / 2)) $((2 << 20)) | sed 's|^|:/s/|' >hot
    capacity=${cache_mib}MiB mounted
    if [ "$1" != empty ]; then
        c load -r :/s/stale/d000
        c load -r :/s/stale/d001
    fi
    [ "$1" != hot ] || for _ in 1 2 3 4; do read_hot; done
    prefetched_before=$(worker_count prefetch_bytes)
    used_before=$(worker_count prefetch_used_bytes)
    count_anew
}

used_percent() {
    echo $((($(worker_count prefetch_used_bytes) - used_before) * 100 / (mib << 20)))
}

most_in_flight() {
    tail -n +$(($(<counted) + 1)) far.log | awk '$1 == "GET" && $2 > most { most = $2 } END { print most + 0 }'
}

# Each of these loads makes its objects, prepares the cache, and reads.

any_order() { # CACHE
    objects set $((mib / 12)) 48 $((256 << 10)) | shuffled >keys
    prepare "$1"
    read_whole <keys
    echo "$(used_percent) % were prefetched"
    [ "$fits" = no ] || [ "$(used_percent)" -ge 45 ] # twice the bytes that were read allow 69 %
}

in_order() { # CACHE
    objects set 2 $((mib * 2)) $((256 << 10)) >keys
    prepare "$1"
    read_whole <keys
    echo "$(used_percent) % were prefetched"
    [ "$(used_percent)" -ge 70 ]
}

model() { # CACHE [RANKS]
    objects set 1 1 $((mib << 20))
    prepare "$1"
    exec {held}<$FILE
    "$CV_ROOT/tests/support/tools/read-model" $FILE "${2:-1}" 0 3
    [ "$fits" = no ] || until_ok 60 has_fetched -ge "$mib"
    "$CV_ROOT/tests/support/tools/read-model" $FILE "${2:-1}" 3 24
}

ranks() { # CACHE
    model "$1" 2
}

stream() { # CACHE
    objects set 1 1 $((mib << 20))
    prepare "$1"
    cat $FILE >/dev/null
}

# The reader keeps each file open after it has read it.
shards() { # CACHE
    objects set 1 12 $((mib / 12 << 20)) >keys
    prepare "$1"
    (cd m && python3 -c 'import sys; [len(f.read()) for f in [open(key.strip(), "rb") for key in sys.stdin]]') <keys
}

cross() { # LOAD CACHE small|large|huge
    local cache_mib=256 mib=48 fits=yes prefetched_before used_before
    [ "$3" = small ] || cache_mib=1024 mib=576
    [ "$3" != huge ] || mib=1536
    [ "$2 $3" != "hot large" ] || fits=no
    [ "$2 $3" != "hot huge" ] || fits=no
    far_start
    "$1" "$2"
    if [ $fits = yes ]; then has_fetched -le $((mib * 11 / 10)); else has_fetched -le $((mib * 2)); fi
    [ "$2" = hot ] || return 0
    [ $fits = yes ] || [ -e keys ] || worker_counts prefetch_bytes "$prefetched_before"
    count_anew
    read_hot
    has_fetched -le $((cache_mib * 6 / 10 / 20))
}

# Each is one request of 1 MiB, like the first part of a longer read through the page cache.
read_parts() { # KIB...
    python3 -c 'import mmap, os, sys; fd = os.open(sys.argv[1], os.O_DIRECT); [os.preadv(fd, [mmap.mmap(-1, 1 << 20)], int(n) << 10) for n in sys.argv[2:]]' $FILE "$@"
}

@test "a stream's window widens while its reader waits for the store" {
    far_start --ms 100
    objects set 1 1 $((192 << 20))
    CV_TEST_BOUNDS=client_ahead_local=4194304 mounted
    count_anew
    cat $FILE >/dev/null
    echo "$(most_in_flight) requests were in flight"
    [ "$(most_in_flight)" -ge 12 ] # the first limit allows 4, and the kernel's reads 2
    has_fetched -le 192
}

# bats test_tags=long
@test "a stream gets more requests in flight than its first limit allows" {
    far_start --ms 500
    objects set 1 1 $((1024 << 20))
    capacity=8GiB mounted
    count_anew
    cat $FILE >/dev/null
    echo "$(most_in_flight) requests were in flight"
    [ "$(most_in_flight)" -ge 48 ]
    has_fetched -le 1024
}

@test "the first part of a column that the kernel splits fetches the others, until a reader shows that it reads no more" {
    far_start
    objects set 1 1 $((96 << 20))
    mounted
    count_anew
    read_parts 10700 71700 30700
    until_ok 20 has_fetched -ge 9 # the open's chunk, two for each read, and two more for the first
    cv local down --dir c 3>&-
    has_fetched -le 9
    at_most 5 GET
}

@test "a reader that begins at the footer gets only eight times its longest stretch" {
    far_start
    objects set 1 1 $((192 << 20))
    mounted
    count_anew
    python3 -c 'import os, sys; fd = os.open(sys.argv[1], os.O_DIRECT); [os.pread(fd, 1 << 20, n << 20) for n in (191, 104, 105, 102, 103, 100, 101)]; input()' \
        $FILE < <(until_ok 20 has_fetched -ge 32 >&2; echo)
    cv local down --dir c 3>&-
    has_fetched -le $((2 + 8 * 6 + 4))
}

# bats test_tags=long
@test "shuffled files: empty cache, small load" { cross any_order empty small; }
# bats test_tags=long
@test "shuffled files: empty cache, large load" { cross any_order empty large; }
@test "shuffled files: stale cache, small load" { cross any_order stale small; }
# bats test_tags=long
@test "shuffled files: stale cache, large load" { cross any_order stale large; }
# bats test_tags=long
@test "shuffled files: hot cache, small load" { cross any_order hot small; }
# bats test_tags=long
@test "shuffled files: hot cache, large load" { cross any_order hot large; }

# bats test_tags=long
@test "files in order: empty cache, small load" { cross in_order empty small; }
# bats test_tags=long
@test "files in order: empty cache, large load" { cross in_order empty large; }
# bats test_tags=long
@test "files in order: stale cache, small load" { cross in_order stale small; }
# bats test_tags=long
@test "files in order: stale cache, large load" { cross in_order stale large; }
# bats test_tags=long
@test "files in order: hot cache, small load" { cross in_order hot small; }
# bats test_tags=long
@test "files in order: hot cache, large load" { cross in_order hot large; }

# bats test_tags=long
@test "a model by layer: empty cache, small load" { cross model empty small; }
# bats test_tags=long
@test "a model by layer: empty cache, large load" { cross model empty large; }
@test "a model by layer: stale cache, small load" { cross model stale small; }
# bats test_tags=long
@test "a model by layer: stale cache, large load" { cross model stale large; }
# bats test_tags=long
@test "a model by layer: hot cache, small load" { cross model hot small; }
# bats test_tags=long
@test "a model by layer: hot cache, large load" { cross model hot large; }

# bats test_tags=long
@test "a model by two ranks: empty cache, small load" { cross ranks empty small; }
# bats test_tags=long
@test "a model by two ranks: empty cache, large load" { cross ranks empty large; }
# bats test_tags=long
@test "a model by two ranks: stale cache, small load" { cross ranks stale small; }
# bats test_tags=long
@test "a model by two ranks: stale cache, large load" { cross ranks stale large; }
@test "a model by two ranks: hot cache, small load" { cross ranks hot small; }
# bats test_tags=long
@test "a model by two ranks: hot cache, large load" { cross ranks hot large; }

# bats test_tags=long
@test "a stream: empty cache, small load" { cross stream empty small; }
# bats test_tags=long
@test "a stream: empty cache, large load" { cross stream empty large; }
# bats test_tags=long
@test "a stream: stale cache, small load" { cross stream stale small; }
# bats test_tags=long
@test "a stream: stale cache, large load" { cross stream stale large; }
# bats test_tags=long
@test "a stream: hot cache, small load" { cross stream hot small; }
# bats test_tags=long
@test "a stream: hot cache, large load" { cross stream hot large; }
# bats test_tags=long
@test "a stream: stale cache, larger than the cache" { cross stream stale huge; }
# bats test_tags=long
@test "a stream: hot cache, larger than the cache" { cross stream hot huge; }

# bats test_tags=long
@test "shards that stay open: stale cache, large load" { cross shards stale large; }
# bats test_tags=long
@test "shards that stay open: hot cache, large load" { cross shards hot large; }

# bats test_tags=long
@test "a large file that is read again and again replaces a hot set that nobody reads any more" {
    local cache_mib=1024 prefetched_before used_before
    far_start
    objects set 1 1 $((576 << 20))
    prepare hot
    for _ in 1 2 3 4 5; do
        count_anew
        cv --dir c fs cat :/s/set/d000/f0000 >/dev/null
        echo "$(fetched_mib) MiB were fetched"
    done
    has_fetched -le $((576 / 20))
}
