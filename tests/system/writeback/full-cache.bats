#!/usr/bin/env bats
# Writers in a cache that is full of unsaved data.
# run-bats: 130 s, long
load ../lib
load ../s3
load ../writeback

random_mib() { # FILE MIB
    head -c "$2M" /dev/urandom >"$1"
}

attach_store() { # OPTION...
    mkdir store
    c mount "file://$PWD/store" :/s "$@"
    c mount :/s m
}

second_worker() {
    mkdir second
    awk '/^[a-z]/ { keep = /^cluster:/ } keep' c/curvine.yaml >second.yaml
    printf '%s\n' worker: "  dirs: [\"[SSD:64MiB]$PWD/second\"]" "  listen: 127.0.0.1" "  port: $(free_port)" "  http_port: 0" \
        "  reserve_bytes: 1MiB" "  socket: $PWD/c/run/second.sock" >>second.yaml
    cv-worker --config second.yaml format --cluster "$(cat c/cluster-id)"
    start second cv-worker --config second.yaml
    until_ok 20 grep -q 'registered with' second.log
}

master_is_down() {
    [ -z "$(pid_of master)" ]
}

is_blocked() { # NAME
    c sync errors | grep "$1" | grep -q "a write to this file failed"
}

@test "a writer waits for the upload of another file, longer than its deadline" {
    capacity=64MiB up
    s3_start data
    attach --mode fs --param part_size=5MiB
    c config set worker.upload_rate=3MiB fuse.deadline_ms=6s
    random_mib first 28
    random_mib second 44
    cp first m/first
    cp second m/second
    [ "$(count uploaded)" = 1 ] # its own file did not have to go early
    c config set worker.upload_rate=0
    saved
    s3_get data second | cmp - second
}

@test "a writer gets the space of a removed file whose key waits for a blocked upload" {
    capacity=64MiB up
    s3_start data
    s3_proxy --method PUT --path /refused --count 100000 --status 403 --code AccessDenied
    s3_params[1]=endpoint=$s3_proxy_endpoint
    attach --mode fs
    echo old >m/f
    saved
    echo 1 >m/refused
    until_ok 20 count_is blocked 1
    random_mib data 44
    { cat data; rm m/f; } >>m/f
    c fs put data :/scratch
    [ "$(s3_get data f)" = old ]
    rm m/refused
    until_ok 60 count_is pending 0
    keys_are ""
}

@test "a file larger than the cache is written, and replaces its object in one step" {
    capacity=64MiB up
    s3_start data
    attach --mode fs
    echo old >m/f
    saved
    random_mib good 150
    exec 7<>m/f
    dd if=good bs=1000000 status=none >&7
    [ "$(s3_get data f)" = old ]
    cmp good m/f
    exec 7>&-
    saved
    until_ok 10 keys_are f
    s3_get data f | cmp - good
}

# The upload rate makes a spill outlast max_dirty_age, so the open file is overdue when the spill ends.
overdue_spill_arrives() { # MIB [OPERAND of dd...]
    attach --rw --param max_dirty_age=2s
    c config set worker.upload_rate=16MiB
    random_mib good "$1"
    timeout 100 dd if=good of=m/f bs=1M status=none "${@:2}"
    saved
    s3_get data f | cmp - good
    cmp m/f good
    until_ok 10 keys_are f
}

@test "with --rw, a file that is overwritten in place arrives whole although it spills and is overdue" {
    capacity=64MiB up
    s3_start data
    head -c 76M /dev/zero | s3_put data f -
    overdue_spill_arrives 76 conv=notrunc,fsync
}

@test "with --rw, a new file arrives whole although it spills twice and is overdue" {
    capacity=64MiB up
    s3_start data
    overdue_spill_arrives 130
}

@test "a file that fills the cache before its first commit goes on" {
    capacity=64MiB up
    attach_store --rw
    random_mib good 45
    c fs put good :/filler
    dd if=good of=m/f bs=1M conv=fsync status=none
    cmp good store/f
}

@test "with --rw, on two workers: files larger than the cache are written side by side" {
    local first
    capacity=64MiB up
    second_worker
    attach_store --rw
    random_mib good 140
    mkdir m/d
    cp good m/d/a &
    first=$!
    c fs put good :/s/b
    wait $first
    cmp good store/d/a
    cmp good store/b
    saved
    [ "$(cd store && find . -type f | sort | xargs)" = "./b ./d/a" ]
}

@test "a block moves when its worker is full and another has space" {
    capacity=64MiB up
    c mount --mode scratch --replicas 1 :/s
    c mount :/s m
    random_mib good 40
    cp good m/a
    head -c 5M good >m/b
    second_worker
    dd if=good of=m/b bs=1M skip=5 seek=5 conv=notrunc,fsync status=none
    c fs cat :/s/b | cmp - good
    run ! dd if=/dev/zero of=m/c bs=1M count=60 conv=fsync
    has "No space left"
    c fs cat :/s/a | cmp - good
}

@test "a large file that stays open makes no other writer wait" {
    capacity=64MiB up
    attach_store --mode fs --param max_dirty=8MiB
    exec 7>m/large
    head -c 40M /dev/zero >&7
    until_ok 10 count_is pending_bytes $((40 << 20))
    random_mib small 1
    for i in 1 2; do
        timeout 5 cv --dir c fs put small :/s/$i 3>&- # a wait would end 10 s after the last upload
        until_ok 10 test -e store/$i
    done
    exec 7>&-
}

@test "a file whose write failed stays out of the bucket until it is mended, or the user lets it go" {
    local name
    capacity=64MiB up
    attach_store --mode fs
    echo old | tee m/again m/as-is m/mended
    saved
    c sync pause
    random_mib good 70
    run ! cp good m/as-is
    has "No space left"
    run ! cp good m/again
    exec 7<>m/mended
    run ! dd if=good bs=1M count=1 status=none of=/dev/fd/7 conv=notrunc
    c sync resume
    until_ok 20 is_blocked as-is
    until_ok 20 is_blocked again
    c sync retry
    run ! c sync flush
    [ "$(cat store/again store/as-is)" = $'old\nold' ]

    c sync retry --overwrite :/s/as-is
    until_ok 20 cmp -s m/as-is store/as-is
    dd if=good bs=1M count=1 status=none >&7
    exec 7>&-
    echo new >m/again
    until_ok 20 count_is pending 0
    for name in again mended; do
        cmp m/$name store/$name
    done
}

failed_file_makes_way() { # OPTION...
    capacity=64MiB up
    attach_store "$@"
    mkdir m/job
    echo old >m/failed
    saved
    random_mib good 70
    c sync pause
    run ! cp good m/failed
    has "No space left"
    c sync resume
    until_ok 20 is_blocked failed
    head -c 30M good | tee next >m/job/next
    until_ok 30 cmp -s next store/job/next
    until_ok 20 is_blocked failed
    [ "$(cat store/failed)" = old ]
    cmp -n 30M good m/failed
    rm m/failed
    until_ok 30 eval '[ "$(ls -A store)" = job ]'
}

@test "a file that got ENOSPC does not keep the cache full" {
    failed_file_makes_way --mode fs
}

@test "with --rw, a file that got ENOSPC does not keep the cache full" {
    failed_file_makes_way --rw
}

@test "a file that has spilled can be renamed, removed or left unfinished, also across a restart of the master" {
    local name
    capacity=64MiB up
    attach_store --mode fs
    c trash keep :/s 0
    echo old | tee m/moved m/removed m/failed
    saved
    random_mib good 70
    for name in moved removed failed; do
        exec 7>>m/$name
        cat good >&7
        [ "$(cat store/$name)" = old ]
        case $name in
        moved)
            mv m/moved m/new
            kill -9 "$(pid_of master)"
            until_ok 10 master_is_down
            (cluster_start 7>&-)
            echo end >&7
            ;;
        removed) rm m/removed ;;
        failed)
            c sync pause
            run ! dd if=good bs=1M status=none of=m/failed oflag=append conv=notrunc
            c sync resume
            ;;
        esac
        exec 7>&-
    done
    until_ok 20 is_blocked failed
    [ "$(cat store/failed)" = old ]
    rm m/failed
    until_ok 30 count_is pending 0
    [ "$(ls -A store)" = new ]
    { echo old; cat good; echo end; } | cmp - store/new
}

@test "a file outgrows the cache beside an idle reader and a busy one" {
    capacity=64MiB up
    attach_store --mode fs
    random_mib big 110
    head -c 8M big >m/big
    for pause in 600 0.01; do
        mkdir m$pause
        c mount :/s m$pause
        start reader$pause python3 -c 'import mmap, os, sys, time
f, page = os.open(f"m{sys.argv[1]}/big", os.O_RDONLY | os.O_DIRECT), mmap.mmap(-1, 1 << 20)
while os.preadv(f, [page], 0) and page[:] == open("big", "rb").read(1 << 20):
    print("read", flush=True)
    time.sleep(float(sys.argv[1]))' $pause
        until_ok 20 grep -q read reader$pause.log
    done
    dd if=big of=m/big bs=1M skip=8 seek=8 conv=notrunc
    alive reader0.01
    saved
    cmp big store/big
}

@test "a file outgrows the cache although its uploader is killed" {
    capacity=64MiB up
    attach_store --mode fs --param fence=4s --param part_size=5MiB
    c config set worker.upload_rate=8MiB
    random_mib big 110
    cp big m/big 3>&- &
    until_ok 60 eval '(($(count sent_bytes) > 0))'
    kill -KILL "$(pid_of worker)"
    until_ok 20 eval '[ -z "$(pid_of worker)" ]'
    cluster_start
    c config set worker.upload_rate=0
    wait $!
    saved
    cmp big store/big
}

@test "a program that allocates space first may write more than the cache has" {
    capacity=64MiB up
    attach_store --mode fs
    random_mib big 100
    (($(df -m --output=avail m | tail -1) > 1000000))
    for how in --keep-size --posix; do
        echo header >m/big
        fallocate $how -l 100M m/big
        dd if=big of=m/big bs=1M conv=notrunc
        saved
        cmp big store/big
    done
    c sync pause
    (($(df -m --output=avail m | tail -1) <= 64))
}
