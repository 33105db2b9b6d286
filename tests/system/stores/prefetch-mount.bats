#!/usr/bin/env bats
# Guesses for large files, and the bounds of guessing, through a mount. Bytes are counted before the bucket's server.
# run-bats: 60 s, long
load ../lib
load ../s3
load ../distant

read_at() { # MIB... of the file set/d000/f0000
    python3 -c 'import os, sys; fd = os.open("m/set/d000/f0000", os.O_DIRECT); [os.pread(fd, 1 << 20, int(n) << 20) for n in sys.argv[1:]]' "$@"
}

@test "large files that are read in order are fetched ahead, each byte once" {
    far_start
    objects set 1 60 $((3 << 20)) >keys
    mounted
    read_whole <keys
    [ "$(worker_count prefetch_used_bytes)" -ge $((120 << 20)) ]
    has_fetched -le 180
}

@test "headers of large files cause no guess, and little after whole files" {
    far_start
    objects set 2 30 $((8 << 20)) >keys
    mounted
    head -c 100 m/set/d000/* >/dev/null
    has_fetched -le 30
    worker_counts prefetch_bytes 0
    count_anew
    grep d001 keys | sed -n 1,4p | read_whole
    head -c 100 m/set/d001/* >/dev/null
    has_fetched -le $((2 * (4 * 8 + 26)))
}

@test "a hundredth of a tree causes at most twice its requests, in one piece or scattered" {
    far_start
    objects set 100 100 >keys
    mounted
    count_anew
    shuffled <keys | sed -n 1,100p | read_whole
    at_most 200
    sed -n 1051,1150p keys | read_whole
    cv local down --dir c 3>&-
    at_most 400
}

@test "the rest of a file that is read in jumps follows, but not with gaps, or with prefetch=no" {
    far_start
    objects set 1 1 $((96 << 20))
    mounted --param prefetch=no
    read_at 7 5 6 3 4 1 2 0
    worker_counts prefetch_bytes 0
    c umount m
    c mount update :/s --param prefetch=yes
    c mount :/s m 3>&-
    read_at 95 {1..8}{3,2}
    worker_counts prefetch_bytes 0
    c umount m
    c mount :/s m 3>&-
    read_at 15 13 14 11 12 9 10 7 8 5 6 3 4 1 2 0
    until_ok 20 has_fetched -ge 96
    has_fetched -le 96
}

@test "the same columns of the next row groups are fetched ahead, and no others" {
    far_start
    objects set 1 1 $((96 << 20))
    mounted
    read_at 95 2 9 {2,4,6}{2,9}
    until_ok 20 has_fetched -ge 12 # the first chunk, these nine, 82 and 89
    read_at 82 89
    has_fetched -le 12
}

@test "large guesses in a full cache do not evict what is read again" {
    far_start
    objects hot 1 10 $((2 << 20)) | sed 's|^|:/s/|' >hot
    objects set 1 100 $((2 << 20)) >keys
    capacity=128MiB mounted
    for _ in 1 2 3; do xargs cv --dir c fs cat <hot >/dev/null; done
    read_whole <keys
    [ "$(worker_count evicted_bytes)" -gt 0 ]
    count_anew
    xargs cv --dir c fs cat <hot >/dev/null
    at_most 0 GET
}

@test "epochs over one and a half times the cache keep a stable part" {
    far_start
    objects set 12 32 $((1 << 20)) >keys
    capacity=256MiB mounted
    for epoch in 1 2 3; do
        [ $epoch != 2 ] || count_anew
        shuffled $epoch <keys | read_whole
    done
    has_fetched -le $((2 * 384 / 2)) # a third is the least
}

memory_kib() { # DAEMON
    awk '/^RssAnon/ { print $2 }' "/proc/$(cv local status --dir c --json | jq -r ".[] | select(.daemon == \"$1\") | .pid")/status"
}

@test "ten times the files that the tables hold are each fetched once, with the same memory" {
    far_start
    objects few 20 20 | shuffled >few
    objects many 200 20 | shuffled >many
    CV_TEST_BOUNDS=worker_prefetch_directories=20,worker_prefetch_files=400,master_flat_pages=1 mounted
    count_anew
    read_whole <few
    local before=$(($(memory_kib cv-worker) + $(memory_kib cv-master)))
    read_whole <many
    at_most 4400 GET
    [ $(($(memory_kib cv-worker) + $(memory_kib cv-master) - before)) -le 32768 ]
}
