#!/usr/bin/env bats
# HDFS and file:// write a file under a hidden name first. An interrupted write must not leave that file in the store.
# run-bats: 50 s
load ../lib
load ../stores

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    declare -gA started=()
    mkdir -p tree/d
    echo small >small
    echo another >other
}

teardown() {
    [ ! -d c ] || cluster_stop
    end_started
}

hdfs_start() {
    port=$(free_port)
    start hdfs "$CV_ROOT/tests/external/lab/webhdfs" "$port" tree
    uri=webhdfs://127.0.0.1:$port
    until_ok 20 store check
}

faults() { [ "$(grep -cx "$1" hdfs.log)" -ge "$2" ]; } # WORD COUNT
names_are() { [ "$(find tree/d -mindepth 1 -printf '%f\n' | LC_ALL=C sort | paste -sd' ')" = "$*" ]; }
hidden() { find tree/d -name '.curvine-*' -printf '%f\n'; }

start_copy() { # FAULT
    hdfs_start
    cluster_start --capacity 1GiB
    c fs mkdir :/from
    c fs put small :/from
    echo "$1" >datanode
    start copy cv --dir c copy :/from "$uri/d"
    until_ok 20 faults "$1" 1
}

cancel_copy() { # FAULT
    start_copy "$1"
    c jobs cancel "$(c jobs list --json | jq -r '.[0].id')"
}

@test "HDFS: a cancelled copy deletes its temporary file" {
    cancel_copy stall
    until_ok 20 names_are
}

@test "HDFS: a cancelled copy deletes a temporary file that the DataNode creates after the first DELETE" {
    cancel_copy late
    until_ok 20 faults created 1
    until_ok 20 names_are
}

@test "HDFS: a worker that is stopped deletes the temporary file of its copy" {
    start_copy stall
    worker=$(pid_of worker)
    kill "$worker"
    until_ok 60 gone "$worker"
    names_are
}

@test "HDFS: a write that fails by a broken connection, or by its deadline, deletes its temporary file" {
    hdfs_start
    for fault in reset stall; do
        echo $fault >datanode
        run -1 store --deadline=3 put d/f small
        faults $fault 1
        names_are
    done
}

# A worker dies in its upload of d/f. Meanwhile another program is writing the same key, in the file $theirs.
kill_upload() {
    chmod 777 tree/d # the mock says that root owns it
    hdfs_start
    cluster_start --capacity 1GiB
    c mount --mode fs "$uri" :/h --param fence=2s
    c trash keep :/h 0
    echo stall >datanode
    start theirs "$CV_TOOLS/cv-ufs" --deadline 600 "$uri" put d/f other
    until_ok 20 faults stall 1
    theirs=$(hidden)
    c fs put small :/h/d/f
    start flush cv --dir c sync flush
    until_ok 20 faults stall 2
    kill_daemon worker
    rm datanode
}

@test "HDFS: write-back deletes the temporary file of a killed worker, and no other" {
    kill_upload
    cluster_start
    c sync flush --timeout 2m
    names_are "$theirs" f
    cmp tree/d/f small
}

@test "HDFS: write-back deletes the temporary file of a killed worker if the file was removed before the next attempt" {
    kill_upload
    c fs rm :/h/d/f
    cluster_start
    until_ok 60 names_are "$theirs"
}

directory_start() {
    uri=file://$PWD/tree
    gcc -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_renames.c"
}

killed_put() { LD_PRELOAD=$PWD/odd.so run -137 store "$@" put d/fatal small; }

@test "file://: a sweep deletes the temporary files of killed writes with its tag, and no others" {
    directory_start
    killed_put --tag=8
    theirs=$(hidden)
    killed_put --tag=7
    killed_put --tag=7
    store --tag=7 put d/fatal small
    [ "$(hidden | wc -l)" = 3 ]
    store --tag=7 sweep d/fatal
    names_are "$theirs" fatal
    store --tag=7 sweep missing/f
}

@test "file://: write-back deletes the temporary file of a killed worker" {
    directory_start
    LD_PRELOAD=$PWD/odd.so cluster_start --capacity 1GiB
    worker=$(pid_of worker)
    c mount --mode fs "$uri" :/h --param fence=2s
    c fs put small :/h/d/fatal
    start flush cv --dir c sync flush
    until_ok 20 gone "$worker"
    [ -n "$(hidden)" ]
    cluster_start
    c sync flush --timeout 2m
    names_are fatal
}
