#!/usr/bin/env bats
# The cache has the only copies of frozen files whose objects have changed. And a freeze promises only what it has checked.
# run-bats: 25 s
load ../lib
load ../gateway
load ../s3

names=(f{1..24})

frozen_set() { # [OPTION of cv freeze...]
    local name
    mkdir -p store/d
    for name in "${names[@]}"; do seq -f "$name %g" 900 >"store/d/$name"; done
    head -c 3M /dev/urandom >store/large
    cp -r store expected
    c freeze "file://$PWD/store" :/set "$@"
}

overwrite_all() {
    find store -type f -exec sh -c 'echo other >"$0"' {} \;
}

all_is_readable() {
    c fs cat "${names[@]/#/:/set/d/}" :/set/large | cmp - <(cd expected && cat "${names[@]/#/d/}" large)
}

workers() {
    c node list --json | jq -r '.[] | select(.role == "worker").node'
}

health_names() {
    { c health --json || true; } | jq -ne --arg path "$1" '[input | .. | strings] | index($path) and index("DATA_LOST")'
}

@test "a removed worker hands over its pinned frozen files, whether their objects change before or after" {
    up --workers 3
    frozen_set --pin
    mapfile -t ids < <(workers)
    c node ok-to-stop "${ids[0]}"
    c node remove "${ids[0]}"
    overwrite_all
    run -3 c node ok-to-stop "${ids[1]}" --json
    [ "$(jq -n 'input.unreadable_files' <<<"$output")" -gt 0 ]
    c node remove "${ids[1]}"
    c free -r :/set # it drops what has lost its pin
    all_is_readable
}

# A removed worker still runs, and the others copy from it until their next map. Those must be the frozen bytes.
force_loses() { # FILE
    c free -r --force :/set || return
    c fs cat ":/set/$1" >got || return 0
    cmp got "expected/$1" || touch wrong-bytes
    return 1
}

@test "without pins, a drain moves what the store has lost, and cv free keeps it" {
    up --workers 2
    frozen_set
    c load -r :/set
    c free :/set/d/f1
    c load -r :/set
    echo other >store/d/f2
    c free :/set/d/f1 :/set/large
    c load -r :/set/d/f1 :/set/large
    run -1 c free -r :/set
    has "the only copy of ':/set/d/f2'"
    overwrite_all
    c node remove "$(workers | head -n 1)"
    all_is_readable
    until_ok 20 force_loses d/f2
    [ ! -e wrong-bytes ]
    run -1 c fs cat :/set/d/f2
}

@test "cv free keeps an only copy however its path is spelled" {
    up
    frozen_set
    c load -r :/set
    c fs ln -s set :/relative
    c fs ln -s /relative/d :/absolute
    echo other >store/d/f2
    for path in /set//d /set/./d/f2 /set/d/.. /relative/d /absolute/f2 /absolute/../d / /.; do
        run -1 c free -r :/set/large ":$path"
        has "the only copy of ':/set/d/f2'"
    done
    c free -r :/absolute/f1 :/set//large :/relative
    all_is_readable
}

@test "cv free keeps an only copy beside a directory that its user may not list" {
    needs_root "another user"
    up
    mkdir closed
    echo secret >closed/f
    c freeze "file://$PWD/closed" :/closed --param dir_mode=700
    frozen_set
    c load -r :/set
    echo other >store/d/f2
    run -1 as_nobody fs ls :/closed
    run -1 as_nobody free -r :/
    all_is_readable
    has "the only copy of ':/set/d/f2'"
}

@test "a drain does not count on the copies of a worker that is drained" {
    up --workers 3
    frozen_set
    c load -r :/set
    overwrite_all
    mapfile -t ids < <(workers)
    c node drain "${ids[0]}"
    c node drain "${ids[1]}"
    c node ok-to-stop "${ids[0]}" "${ids[1]}"
    all_is_readable
}

@test "a dry run of a drain counts the frozen files that would move" {
    up --workers 2
    frozen_set
    c load -r :/set
    dry_runs() { for id in $(workers); do c node drain --dry-run "$id" || return; done; }
    run -0 dry_runs
    [[ $output != *frozen* ]]
    echo other >store/d/f2
    run -0 dry_runs
    has "up to 6.05 KiB of frozen files would move too"
    [[ $output != *"move frozen files"* ]]
}

@test "a worker with frozen files is neither drained nor removed while the only other one is in maintenance" {
    up --workers 2
    frozen_set --pin
    mapfile -t ids < <(workers)
    c node maintain "${ids[1]}"
    for command in drain remove; do
        run -1 c node "$command" "${ids[0]}"
        has "still keeps frozen files"
    done
    overwrite_all
    all_is_readable
    c node resume "${ids[1]}"
    c node drain "${ids[0]}"
    c node ok-to-stop "${ids[0]}"
    all_is_readable
}

# bats test_tags=long
@test "a dry run of a drain says so if a hung worker keeps it from counting frozen files" {
    up --workers 2
    set_master worker_down_ms 2m
    frozen_set --pin
    worker=$(workers | head -n 1)
    kill -STOP "$(pid_of worker-2)"
    run c node drain --dry-run "$worker"
    kill -CONT "$(pid_of worker-2)"
    [ "$status" = 0 ]
    has "cannot count the frozen files that would move too"
    lacks "up to"
}

# bats test_tags=long
@test "a forced maintenance begins although a hung worker cannot say what it has" {
    up --workers 2
    set_master worker_down_ms 2m
    frozen_set --pin
    worker=$(workers | head -n 1)
    kill -STOP "$(pid_of worker-2)"
    run c node maintain --force "$worker"
    kill -CONT "$(pid_of worker-2)"
    [ "$status" = 0 ]
    has "cannot tell whether frozen files stay readable"
}

grow_cluster() { # [COUNT CAPACITY]
    cluster=$(c cluster status --json | jq -r .cluster)
    for n in $(seq 2 "${1:-8}"); do
        mkdir "w$n"
        options=(-c "$CLUSTER/curvine.yaml" --set worker.dirs="[SSD:${2:-1GiB}]$PWD/w$n" --set worker.socket="$CLUSTER/w$n.sock"
            --set worker.http_port=0 --set worker.port=0 --set worker.host="w$n")
        cv-worker format "${options[@]}" --cluster "$cluster"
        start "w$n" cv-worker "${options[@]}"
    done
    for n in $(seq 2 "${1:-8}"); do until_ok 30 grep -q registered "w$n.log"; done
}

slow_worker() {
    { c health --json || true; } | jq -ner 'input[] | select(.code == "WORKER_SLOW").subject'
}

# bats test_tags=long
@test "neither ok-to-stop nor a drain counts on a sick worker" {
    gcc -D_GNU_SOURCE -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_host.c"
    LD_PRELOAD=$PWD/odd.so ODD_DIR=$PWD ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" up --workers 2
    frozen_set
    c load -r :/set
    overwrite_all
    both=$(c node list --json | jq -r '.[] | select(.role == "worker").address')
    for worker in $both; do # then each has all files
        c node drain "$worker"
        c node resume "$worker"
    done
    grow_cluster 2 # so that a sound worker is left
    for worker in $both; do until_ok 20 c node ok-to-stop "$worker"; done

    ln -s slow "$(pid_of worker-2).disk"
    sick=$(answer_of 60 slow_worker)
    sound=$(grep -vxF "$sick" <<<"$both")
    run -3 c node ok-to-stop "$sound" --json
    has "$sick is slow or failing"
    jq -ne 'input | .unreadable_files == 25 and .workers_left == 1' <<<"$output"
    c node ok-to-stop "$sick"

    third=$(c node list --json | jq -r '.[] | select(.role == "worker").address' | grep -vxF "$both")
    c node maintain "$third"
    run -1 c node drain "$sound"
    has "still keeps frozen files"
    c node resume "$third"
    c node drain "$sound"
    c node ok-to-stop "$sound" "$sick"
    rm ./*.disk
    all_is_readable
}

# bats test_tags=long
@test "a pinned frozen file is found after the cluster has grown" {
    up
    frozen_set --pin
    overwrite_all
    grow_cluster
    until_ok 20 all_is_readable # when the new workers know the map and the freeze
}

# bats test_tags=long
@test "workers without space find a pinned frozen file after the cluster has grown" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    cluster_start --capacity 64MiB
    mkdir -p store/d m
    for n in {1..12}; do
        head -c 2500000 /dev/urandom >"store/d/long$n"
    done
    frozen_set --pin
    overwrite_all
    grow_cluster 3 64MiB
    c mount --mode scratch :/full
    c mount :/full m
    run ! xargs -P 6 -I N cp --sparse=never /dev/zero m/N < <(seq 6)
    names+=(long{1..12})
    until_ok 20 all_is_readable
}

# bats test_tags=long
@test "a reader that jumps finds it too, although its bytes would bypass the cache" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    s3_install
    s3_start data
    up
    head -c 16M /dev/urandom >expected
    for n in {1..8}; do s3_put data "$n" expected; done
    c freeze s3://data :/set "${s3_params[@]}" --param prefetch=no --pin
    for n in {1..8}; do s3_put data "$n" /dev/null; done
    grow_cluster
    mkdir m
    c mount :/set m
    until_ok 20 python3 -c 'import mmap, os
expected, page = open("expected", "rb").read(), mmap.mmap(-1, 4096)
for name in os.listdir("m"):
    f = os.open("m/" + name, os.O_RDONLY | os.O_DIRECT)
    for at in 0, 15 << 20, 7 << 20:
        assert os.preadv(f, [page], at) and page[:] == expected[at:at + 4096]'
}

@test "cv health, cv why and the gateway name a frozen file that a read has found lost, until the thaw" {
    up
    frozen_set
    c why :/set/d/f1 | grep "only while the store is unchanged"
    echo other >store/d/f1
    read_fails_and_is_named() { ! c fs cat :/set/d/f1 && health_names :/set/d/f1; }
    until_ok 30 read_fails_and_is_named
    run -3 c why :/set/d/f1
    has "cannot be read now"
    has "freeze --check :/set"
    run -0 env PYTHONPATH="$CV_ROOT/tests/external/gateway" python3 -c 'from gateway_client import Client
answer = Client()("GET", "/set/d/f1")
print(answer.status, answer.code)'
    [ "$output" = "403 InvalidObjectState" ] # a client would repeat a 503
    c thaw :/set
    until_ok 30 c health
}

@test "a frozen directory gives no other bytes of the same size and time" {
    mkdir store next
    echo old | tee store/cached store/cold store/same
    echo new | tee next/cached next/cold
    touch -d 2020-01-01 store/* next/*
    up
    c mount "file://$PWD/store" :/set
    c load :/set/cached
    cp -a next/cached store/
    c freeze :/set
    [ "$(c fs cat :/set/cached)" = new ]
    [ "$(c fs cat :/set/same)" = old ]
    cp -a next/cold store/
    run -1 c fs cat :/set/cold
    run -1 c freeze --check :/set
    [[ $output =~ lost\ +:/set/cold ]]
    c thaw :/set
    c freeze :/set
    [ "$(c fs cat :/set/cold)" = new ]
    [ "$(c why :/set/same --json | jq .cached)" = 4 ]
}

@test "a set with a blob that is older than the versioning promises no versions, and keeps those that it has" {
    printf '%s\n' 'README 900 newer' 'train/shard 0 frozen' >versions
    port=$(free_port)
    start histories "$CV_ROOT/tests/s3/histories" "$port" versions
    until_ok 20 grep -q ready histories.log
    up
    c freeze az://data :/set --param account=tester --param directories=markers --param endpoint="http://127.0.0.1:$port" \
        --param credentials=none --json 2>said | jq -e '.versions == false'
    grep "1 of its objects are older than the store's versioning" said
    echo "README $((EPOCHSECONDS + 2)) other" >>versions
    [ "$(c fs cat :/set/README)" = newer ]
}
