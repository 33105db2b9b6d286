#!/usr/bin/env bats
# Read-ahead across files, and what its guesses cost, counted before the bucket's server.
# run-bats: 45 s
load ../lib
load ../s3
load ../distant

read_all() { # FILE OF KEYS
    sed 's|^|:/s/|' "$1" | xargs cv --dir c fs cat | tr -d '\0' | diff - "$1"
}

@test "files that are read in order are fetched ahead, each once" {
    far_start
    objects set 2 200 1000 >keys
    attach
    c fs ls -R :/s >/dev/null
    read_all keys
    [ "$(worker_count prefetch_used_bytes)" -ge 300000 ]
    worker_counts fill_gets 400
}

@test "the rest of a data set that is read in any order is fetched ahead, at the least bounds too" {
    far_start
    objects set 10 30 1000 | shuffled >keys
    attach
    read_all keys
    [ "$(worker_count prefetch_used_bytes)" -ge 120000 ]
    worker_counts fill_gets 300
    objects more 3 30 | shuffled >keys
    cv local down --dir c 3>&-
    CV_TEST_BOUNDS=worker_prefetch_directories=1,worker_prefetch_files=1 cluster_start
    read_all keys
}

@test "in a bucket that Curvine has written, a data set is fetched ahead too, and its files keep their modes" {
    far_start
    objects set 10 30 1000 | shuffled >keys
    attach --mode fs
    grep '7$' keys | sed 's|^|:/s/|' | xargs cv --dir c fs chmod 600
    c sync flush :/s
    c umount --yes :/s
    c mount s3://data :/s "${s3_params[@]}" --param attributes=metadata
    read_all keys
    [ "$(worker_count prefetch_used_bytes)" -ge 100000 ]
    sed 's|^|:/s/|' keys | xargs cv --dir c fs ls -ld >modes
    [ "$(grep -c 'rw-------' modes)" = 30 ]
    [ "$(grep -c 'rw-------.*7$' modes)" = 30 ]
}

@test "a reader that stops causes at most twice its requests and bytes" {
    far_start
    objects set 1 400 1000 | sed -n 1,40p >keys
    truncate -s 20000 "$s3_data"/data/set/d000/f00{4..9}?
    attach
    c fs ls -R :/s >/dev/null
    read_all keys
    until_ok 20 at_least 41 GET
    cv local down --dir c 3>&-
    at_most 42 GET
}

@test "nothing is guessed for a sample of a tree, or with prefetch=no" {
    far_start
    objects set 1 2500 | sed -n 0~100p >sample
    objects off 1 60 | sed -n 1,30p >keys
    attach
    c fs ls -R :/s >/dev/null
    read_all sample
    c mount update :/s --param prefetch=no
    read_all keys
    cv local down --dir c 3>&-
    diff <(sort sample keys) <(s3_fetched | sort -u)
}

# bats test_tags=long
@test "guesses in a full cache do not evict what is read again" {
    far_start
    objects hot 1 10 500000 >hot
    objects set 1 300 500000 >keys
    capacity=128MiB attach
    c fs ls -R :/s >/dev/null
    read_all hot
    read_all hot
    read_all keys
    [ "$(worker_count evicted_bytes)" -gt 0 ]
    read_all hot
    [ "$(s3_fetched | grep -c ^hot)" = 10 ]
}

@test "clean files of a writable attachment are fetched ahead, and written ones stay as they are" {
    far_start
    objects set 1 60 >keys
    attach --mode fs --param attributes=none
    c sync pause :/s
    head -c 100K /dev/urandom >new
    c fs put new :/s/set/d000/f0040
    sed -i /f0040/d keys
    read_all keys
    [ "$(worker_count prefetch_used_bytes)" -gt 0 ]
    c fs cat :/s/set/d000/f0040 | cmp - new
    worker_counts fill_gets 59
}

@test "two workers guess only their own files" {
    far_start
    objects set 1 200 >keys
    head -140 keys >most
    workers=2 attach
    c fs ls -R :/s >/dev/null
    read_all most
    until_ok 20 at_least 170 GET
    read_all keys
    at_most 200 GET
}

@test "all workers share one budget for the names that they prefetch by" {
    far_start
    objects set 60 10 >keys
    CV_TEST_BOUNDS=worker_prefetch_pages=3 workers=3 attach
    c fs ls -R :/s >/dev/null
    began=$SECONDS
    sed 's|^|:/s/|' keys | xargs -P8 -n75 cv --dir c fs cat >/dev/null
    pages=$(CLUSTER=c requests_of master siblings)
    [ "$pages" -ge 3 ]
    [ "$pages" -le $((3 * (SECONDS - began + 3))) ]
}

@test "a walk is prefetched into the next directories, but a single directory is not" {
    far_start
    objects one 2 100 >both
    objects set 60 5 >keys
    attach
    c fs ls -R :/s >/dev/null
    grep /d000/ both >first
    read_all first
    before=$(worker_count prefetch_used_bytes)
    read_all keys
    # Without that, the first file of each directory misses: at most 240 are prefetched.
    [ $(($(worker_count prefetch_used_bytes) - before)) -ge $((270 * $(head -1 keys | wc -c))) ]
    cv local down --dir c 3>&-
    diff <(sort first keys) <(s3_fetched | sort)
}
