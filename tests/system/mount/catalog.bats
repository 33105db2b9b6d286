#!/usr/bin/env bats
# Cached files of read-only attachments are read without the master, and all promises still hold.
# run-bats: 30 s
load ../lib
load ../own-cluster
load ../restart
load ../catalog

# Some machines evict idle pages within seconds. They cannot evict a page that is in a pipe, but the mount can still invalidate it.
hold_pages() {
    start holder python3 -c 'import fcntl, glob, os, signal, sys
for number, path in enumerate(glob.glob(sys.argv[1] + "/*/*/*")):
    if number % ((1 << 20) // max(16384, os.sysconf("SC_PAGESIZE"))) == 0:
        pipe = os.pipe()[1]
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, 1 << 20)
    with open(path, "rb", buffering=0) as file:
        while file.tell() < 16384:
            assert os.splice(file.fileno(), pipe, 16384)
print("held", flush=True)
signal.pause()' "$set"
    until_ok 60 grep -qx held holder.log
}

closes_and_pages() { requests_of master close catalog_page; }

@test "an epoch costs the master a few pages, and the worker one request for each file" {
    long_leases
    data_set 2000 4
    CV_TEST_BOUNDS=client_view_inodes=64,client_view_names=64,client_cached_opens=1 host a
    costs 2000 reads epoch
    later_costs 40 requests epoch
    steadily costs 0 opens epoch
    hold_pages
    costs 0 reads epoch
    steadily costs 300 requests epoch :/set # a new process: most are for the misses that pay for its pages
}

@test "a mount that reads a share of a data set needs one request for a file, no handle and no page" {
    long_leases
    data_set 2000 1
    host a
    mapfile -t share < <(seq -f "$set/p000/d000000/f%07g" 0 50 1999)
    read_share() { cat "${share[@]}" >/dev/null; }
    costs 0 closes_and_pages costs 50 requests read_share
}

@test "a gateway that serves a share of a data set needs one request for a file, no handle and no page" {
    long_leases
    up --gateway >exports
    # shellcheck disable=SC1091
    . ./exports
    data_set 2000 1
    read_share() {
        [ "$(curl -sf --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" \
            "$AWS_ENDPOINT_URL/set/p000/d000000/f[0000000-0001999:50]" | wc -c)" = $((40 * 16384)) ]
    }
    costs 0 closes_and_pages costs 60 requests read_share
}

@test "an epoch is as cheap with a directory for each file, and a full table of leases" {
    long_leases
    CV_TEST_BOUNDS=meta_lease_bytes=1024 up
    data_set 500 500
    host a
    later_costs 10 requests epoch
}

@test "a refresh shows replaced, removed and new files" {
    data_set 100 2
    host a -s fuse.entry_timeout_ms=60s -s fuse.attr_timeout_ms=60s
    warm
    replace p000/d000000/f0000000
    replace p000/d000000/added
    rm -r "$store/p000/d000000/f0000002" "$store/p000/d000001"
    c refresh :/set
    until_ok 10 grep -qx new "$set/p000/d000000/f0000000"
    until_ok 10 grep -qx new "$set/p000/d000000/added"
    until_ok 10 test ! -e "$set/p000/d000000/f0000002"
    until_ok 10 test ! -e "$set/p000/d000001/f0000001"
    c umount -y :/set
    until_ok 10 test ! -e "$set/p000/d000000/f0000004"
}

@test "max_staleness holds, and epochs that outlast it fetch no page again" {
    long_leases
    data_set 200 2 2s
    replace p000/d000000/probe
    c refresh :/set
    host a
    # Each lookup of a name that a page lacks counts towards fetching it again. No page has the attachment's top, so the epochs
    # start inside it. A changed directory drops out of its page, so the count comes before the change.
    cd "$set"
    warm .
    read_for() { # MILLISECONDS
        local due=$((${EPOCHREALTIME/./} + $1 * 1000))
        while [ "${EPOCHREALTIME/./}" -lt $due ]; do epoch . >/dev/null || return; done
    }
    pages() { requests_of master catalog_page; }
    costs 0 pages read_for 4500
    [ "$(requests_of master catalog_renew)" -gt 0 ]
    cat "$set/p000/d000000/probe"
    rm "$store/p000/d000000/probe"
    read_for 2000
    [ ! -e "$set/p000/d000000/probe" ]
}

@test "a file that was opened without the master keeps its content, and is purged after its close" {
    up
    set_master session_timeout_ms 5s
    data_set 100 2
    host a
    warm
    until_ok 20 master_has handles 0
    exec 7<"$set/p000/d000000/f0000000" 8<"$set/p000/d000000/f0000002"
    signal_mount STOP "${started[a]}"
    cp "$store/p000/d000000/f0000000" old
    replace p000/d000000/f0000000
    replace p000/d000000/f0000004
    c refresh :/set/p000/d000000
    signal_mount CONT "${started[a]}"
    until_ok 20 master_has handles 2
    until_ok 40 master_has orphans 1
    dd iflag=direct bs=16k status=none <&7 | cmp - old
    exec 7<&- 8<&-
    until_ok 40 master_has orphans 0
    until_ok 20 master_has handles 0
}

@test "the successor of a crashed daemon reports such a file to the master" {
    data_set 100 2
    host a
    warm
    until_ok 20 master_has handles 0
    exec 7<"$set/p000/d000000/f0000000"
    crash a
    until_ok 20 master_has handles 1
    dd iflag=direct bs=16k status=none <&7 | cmp - "$store/p000/d000000/f0000000"
    exec 7<&-
    until_ok 20 master_has handles 0
}

@test "a full catalog still serves its part, and cv top names the option" {
    long_leases
    data_set 2000 4
    host a -s client.catalog_bytes=1KiB
    later_costs 1500 opens epoch
    until_ok 20 eval 'c top --once --json events | grep -q client.catalog_bytes'
    CURVINE_CATALOG_BYTES=much run ! epoch :/set
    has "give a size"
}

@test "a worker with more files than its table still serves them, and cv top names the option" {
    CV_TEST_BOUNDS=block_memory_bytes=1 up
    data_set 1200 4
    epoch :/set
    until_ok 20 eval 'c top --once --json events | grep -q worker.state_bytes'
}

@test "a leader with more directories than it remembers listings still serves them, and cv top names the option" {
    CV_TEST_BOUNDS=meta_fresh=1 up
    data_set 200 200
    epoch :/set
    until_ok 20 eval 'c top --once --json events | grep -q master.memory_bytes'
}

# The control loop would read files of this size by descriptor, without any block_read.
@test "a gateway has a catalog too, and fetches a sample without its control loop" {
    export FILE_BYTES=140000
    long_leases
    up --gateway >exports
    # shellcheck disable=SC1091
    . ./exports
    data_set 100 1
    get_all() {
        curl -sf --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
            -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" "$AWS_ENDPOINT_URL/set/p000/d000000/f00000[00-99]" |
            cmp - <(cat "$store"/p000/d000000/*)
    }
    costs 99 opens get_all
    get_all
    before=$(requests_of worker block_read)
    costs 2 requests costs 100 reads get_all
    [ $(($(requests_of worker block_read) - before)) = 100 ]
}

@test "a new leader learns of a file that was opened from the catalog, and what it changes shows" {
    data_set 100 2
    host a
    warm
    cp "$store/p000/d000000/f0000000" old
    master=$(pid_of master)
    exec 7<"$set/p000/d000000/f0000000"
    kill -KILL "$master"
    until_ok 20 eval '[ -z "$(pid_of master)" ]'
    up 7<&-
    replace p000/d000000/f0000000
    c refresh :/set
    until_ok 20 grep -qx new "$set/p000/d000000/f0000000"
    until_ok 20 master_has handles 1
    dd iflag=direct bs=16k status=none <&7 | cmp - old
    exec 7<&-
}

@test "an open file stays readable if a new leader removes it before its reader has reported it" {
    data_set 100 2
    host a
    warm
    cp "$store/p000/d000000/f0000000" old
    master=$(pid_of master)
    exec 7<"$set/p000/d000000/f0000000"
    signal_mount STOP "${started[a]}"
    kill -KILL "$master"
    until_ok 20 eval '[ -z "$(pid_of master)" ]'
    up 7<&-
    replace p000/d000000/f0000000
    c refresh :/set
    signal_mount CONT "${started[a]}"
    until_ok 20 master_has handles 1
    dd iflag=direct bs=16k status=none <&7 | cmp - old
    exec 7<&-
}
