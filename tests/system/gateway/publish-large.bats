#!/usr/bin/env bats
# The slower cases of gateway/publish.bats, such as objects that are larger than the cache. FILES=100000 makes the renamed directory larger.
# run-bats: 200 s, long
load ../lib
load ../mock
load ../s3
load ../gateway

setup_file() {
    s3_install
}

files_in() {
    find "$s3_data/data/$1" -type f -not -path '*/.sgwtmp/*' | wc -l
}

has_files() { # DIRECTORY OPERATOR COUNT
    test "$(files_in "$1")" "$2" "$3"
}

outgrows_cache() { # HOW OPTION...
    s3_start data
    s3_proxy --count 0 --status 503
    up --capacity 96MiB
    attach "${@:2}"
    attached large "$1" "${mib:-400}"
    until_ok 60 has_files . = 1
}

@test "with --rw, a PUT is larger than the cache" {
    outgrows_cache put --rw
}

@test "with --rw, a multipart upload is larger than the cache" {
    outgrows_cache parts --rw
}

@test "with --rw, unequal parts are larger than the cache" {
    mib=160 outgrows_cache unequal --rw
}

@test "in mode fs, a PUT is larger than the cache" {
    mib=160 outgrows_cache put --mode fs
}

@test "in mode fs, a multipart upload is larger than the cache" {
    outgrows_cache parts --mode fs
}

crowds_cache() { # OPTION...
    s3_start data
    up --capacity 96MiB
    attach "$@"
    attached crowded
    until_ok 60 has_files . = 3
    c fsck
}

@test "with --rw, waiting uploads make space for other parts" {
    crowds_cache --rw
}

@test "in mode fs, waiting uploads make space for other parts" {
    crowds_cache --mode fs
}

@test "an object grows beyond the cache at a linear cost, while the worker and the master die" {
    local writer daemon segment=1
    s3_start data
    head -c 72M /dev/urandom >old
    head -c 200M /dev/urandom >new
    s3_put data f old
    s3_proxy --count 0 --status 503
    up --capacity 96MiB
    attach --rw --param fence=3s
    c config set fuse.deadline_ms=2m
    mount_data
    dd if=new of=m/f bs=4M oflag=append,dsync conv=notrunc 3>&- &
    writer=$!
    for daemon in worker master; do
        until_ok 120 grep -q "\.d/$segment" proxy.log
        kill_and_start $daemon
        segment=3
    done
    wait $writer
    s3_get data f | cmp - <(cat old new)
    [ "$(grep -c '^POST .*\.d/0?uploads' proxy.log)" -le 2 ] # once, and again after the kill
    until_ok 60 has_files . = 1
}

# The old name is read first: a file leaves it only after it has the new one.
each_file_is_somewhere() {
    [ "$(for name in old new; do find "$s3_data/data/$name" -type f -printf '%P\n'; done | sort -u | wc -l)" = "$files" ]
}

@test "a large directory is renamed, while the worker and the leader die" {
    local files=${FILES:-1500} mover
    s3_start data
    s3_fill data old/a/ $((files / 2))
    s3_fill data old/b/c/ $((files / 2))
    up --masters 3
    attach --rw --param fence=3s
    c --timeout 120s fs mv :/data/old :/data/new &
    mover=$!
    until_ok 60 has_files new -gt 50
    kill -9 "$(pid_of worker)"
    each_file_is_somewhere
    cluster_start
    until_ok 120 has_files new -gt $((files / 3))
    CURVINE_LOCAL=$CLUSTER CURVINE_CONFIG=$CLUSTER/curvine.yaml "$CV_ROOT/tests/external/sdk/signal-daemon" KILL leader
    each_file_is_somewhere
    wait $mover
    [ "$(files_in old) $(files_in new)" = "0 $files" ]
    run ! c fs stat :/data/old
    [ "$(c fs cat :/data/new/b/c/000007)" = old/b/c/000007 ]
}

@test "with --rw, a flat listing takes a request for each page" {
    s3_start_any data
    s3_fill data many/ 1000
    for key in t/{1..12}/f t/1-x t/5/d/e; do s3_put data "$key" /dev/null; done
    s3_proxy --count 0 --status 503
    attach --rw --param prefetch=no --param max_staleness=1h --param order=sorted
    CV="$CV --timeout 2m" attached flat # ls waits for 1,000 HEADs
}

@test "with --rw, a flat listing shows storage classes" {
    mock_start s3
    s3_proxy --count 0 --status 503
    attach --rw --param prefetch=no --param max_staleness=1h --param order=sorted
    attached flat_classes
}

@test "with --rw, a user's flat listing checks only markers, and shows no private directory" {
    s3_xattrs=1 s3_start data
    s3_proxy --count 0 --status 503
    attach --rw --param prefetch=no --param max_staleness=1h --param order=sorted
    attached flat_as_user "$(c auth add user --as 4321:4321)"
}

keeps_markers() { # OPTION...
    s3_xattrs=1 s3_start data
    for key in a/ b/ {a,b,c,d}/f; do s3_put data "$key" /dev/null; done
    attach "$@"
    [ "$1" = --rw ] || c trash keep :/data 0
    attached foreign_markers
}

@test "with --rw, another program's dir/ stays until it is deleted" {
    keeps_markers --rw
}

@test "in mode fs, another program's dir/ stays until it is deleted" {
    keeps_markers --mode fs
}

@test "a PUT keeps the ACL of the file that it replaces in a directory" {
    up
    for mode in --rw --mode=fs; do
        mkdir "store$mode"
        echo old >"store$mode/f"
        setfacl -m u:1234:r "store$mode/f"
        c mount "$mode" "file://$PWD/store$mode" :/data
        S3_ACCESS=a S3_SECRET=b S3_ENDPOINT='' S3_REGION='' attached put f new
        c umount --wait :/data
        [ "$(cat "store$mode/f")" = new ]
        getfacl -n "store$mode/f" | grep user:1234:r
    done
}

@test "the last key takes its directories with it, although nobody has listed them" {
    s3_start_any data
    attach --rw
    attached unlisted_parents
}
