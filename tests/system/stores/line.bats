#!/usr/bin/env bats
# The order and number of requests on the line to a bucket, counted before its server.
# run-bats: 35 s
load ../lib
load ../s3
load ../distant

@test "a waiting reader passes the ranges of a load" {
    far_start --gate "GET /data/" shut
    objects set 1 30 >keys
    objects urgent 1 1 >key
    attach --param connections=1
    touch shut
    c load -r --detach :/s/set
    until_ok 20 worker_counts fill_gets 2 # one is ready for the connection; the others stay in the queue
    start reader cv --dir c fs cat ":/s/$(<key)"
    until_ok 20 worker_counts fill_gets 3
    rm shut
    until_ok 20 at_least 31 GET
    grep -m3 ^GET far.log | grep urgent
}

@test "SlowDown lowers the requests in flight" {
    far_start --ms 50 --most 8
    objects set 1 300 >keys
    attach
    c load -r :/s/set
    at_most 370 GET
}

@test "the request that loads a file visits a disk thread once" {
    far_start
    objects set 1 100 >keys
    attach
    before=$(worker_count works)
    c load -r :/s/set
    worker_counts fill_gets 100
    (($(worker_count works) - before <= 120))
}

@test "a load takes the layouts of read-only files from pages" {
    far_start
    objects set 1 300 >keys
    objects set/large 1 1 $((3 << 20)) >>keys
    attach
    c load -r :/s/set
    (($(master_asked layout) <= 70))
    (($(master_asked catalog_page) <= 2))
    count_anew
    c fs get -r :/s/set copy
    diff -r "$s3_data/data/set" copy
    at_most 0 GET
}

@test "a load lists small directories together, but none that it excludes" {
    far_start --ms 30
    objects set 60 1 >keys
    attach --param prefetch=no
    c load -r :/s/set
    [ "$(requests GET)" = 60 ]
    at_most 62 LIST
    awk '$1 == "LIST" && $2 >= 8 { found = 1 } END { exit !found }' far.log
    count_anew
    c load -r :/s/set --exclude 'd0[2-5]?/'
    at_most 22 LIST
}

# bats test_tags=long
@test "directories that a load lists together share one flat page" {
    far_start --ms 30
    long=$(printf '%0240d' 0)
    objects "$long/$long/$long/$long" 2600 1 >keys # the leader keeps only the first 1,100 of such names for a walk
    attach
    c load -r :/s --include nothing
    at_most 16 LIST
}

@test "many streams at once read ahead in larger ranges" {
    has_filled_mib() { (($(worker_count fill_bytes) >= $1 << 20)); }
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    far_start --gate "GET /data/" shut
    objects set 1 6 $((20 << 20)) >keys
    attach --param prefetch=no
    c load -r --range 0-4MiB :/s/set
    mkdir mnt
    c mount :/s "$PWD/mnt" 3>&-
    before=$(worker_count fill_gets)
    touch shut
    xargs -I{} dd if=mnt/{} of=/dev/null iflag=direct bs=128k count=32 <keys # each gets a window of 16 MiB
    rm shut
    until_ok 60 has_filled_mib $((6 * 4 + 75))
    spent=$(($(worker_count fill_gets) - before))
    echo "$spent ranges"
    ((spent <= 65))
}

@test "a late GET is sent again, and the reader does not wait for the first" {
    far_start --ms 15 --stall "GET /data/" --stall-seconds 1000
    objects set 1 30 >keys
    attach --param prefetch=no
    sed 's|^|:/s/|' keys | xargs cv --dir c fs cat | diff - keys
    [ "$(grep -c '^GET .*/f0019$' far.log)" -ge 2 ]
    at_most 32 GET
    worker_counts fill_failures 0
}

# bats test_tags=long
@test "the parts of one upload take half of the connections that a user allows" {
    far_start --gate partNumber= shut
    attach --mode fs --param connections=12 --param part_size=5MiB
    head -c 36M /dev/urandom >file
    touch shut
    c fs put file :/s/
    until_ok 20 at_least 6 PUT
    at_most 6 PUT
    rm shut
    c sync flush :/s
    cmp file "$s3_data/data/file"
}

read_page() { # NUMBER
    dd if=mnt/large bs=4k skip="$1" count=1 status=none | cmp - <(dd if="$s3_data/data/large" bs=4k skip="$1" count=1 status=none)
}

another_page_is_cached() {
    count_anew
    read_page $((1800 + 8 * (RANDOM % 20))) && at_most 0 GET
}

mount_large() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    far_start --ms 15
    head -c 16M /dev/urandom >"$s3_data/data/large"
    attach
    mkdir mnt
    c mount :/s "$PWD/mnt" 3>&-
    : <mnt/large # it reads the first chunk, and the worker learns the distance
    until_ok 20 worker_counts fill_bytes $((1 << 20))
}

@test "a random read does not wait for its chunk" {
    mount_large
    stop far
    start slow "$CV_TOOLS/cv-far" --listen "${s3_params[1]##*:}" --to "$s3_port" --ms 15 --mib 0.004 # a chunk takes minutes
    until_ok 20 grep -q ready slow.log
    read_page 2000
    worker_counts direct_bytes 4096
    worker_counts fill_bytes $((1 << 20))
}

@test "the open of a large file does not wait for its first chunk, and still finds a replaced object" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    far_start --ms 15 --mib 0.5
    head -c 16M /dev/zero | s3_put data large -
    attach
    mkdir mnt
    c mount :/s "$PWD/mnt" 3>&-
    ls -l mnt
    head -c 17M /dev/urandom >new
    s3_put data large new
    count_anew
    exec 8<mnt/large
    run ! grep -x 'bytes 1048576' far.log
    cmp -n 4096 new - <&8
    exec 8<&-
    worker_counts fill_bytes $((1 << 20))
    at_most 2 GET # the first was refused
}

@test "the chunk of a random read is cached" {
    mount_large
    read_page 2000
    until_ok 20 worker_counts fill_bytes $((2 << 20))
    until_ok 20 another_page_is_cached
    count_anew
    read_page 1976 # in the same chunk. No read above has brought it into the kernel's cache
    at_most 0 GET
    CLUSTER=c worker_metric 'curvine_loop_busy_seconds_total{loop="store0"}'
    until_ok 20 eval 'c top --once --json workers | grep -q "back [0-9]*%"'
}

master_asked() { # OPERATION
    CLUSTER=c master_metric "curvine_master_op_seconds_count{op=\"$1\"}"
}

@test "a second epoch sends no request to master or worker, and a replaced object still shows" {
    long_leases
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    far_start
    objects set 1 40 1000 >keys
    attach
    mkdir mnt
    c mount :/s "$PWD/mnt" 3>&-
    counts() { echo "$(master_asked open) $(master_asked close) $(worker_count read_bytes)"; }
    epoch() { (cd mnt && xargs cat) <keys | tr -d '\0' | diff - keys; }
    is_free() {
        local before
        before=$(counts)
        epoch || exit 1
        [ "$(counts)" = "$before" ]
    }
    epoch
    [ "$(master_asked open)" -ge 1 ] # for the permission
    epoch
    steadily is_free
    exec 7<mnt/set/d000/f0000
    echo new | s3_put data set/d000/f0000 -
    c refresh :/s/set/d000
    until_ok 10 grep -q new mnt/set/d000/f0000
    [ "$(head -1 <&7)" = set/d000/f0000 ]
    exec 7<&-
}
