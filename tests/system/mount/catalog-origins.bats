#!/usr/bin/env bats
# Wherever a file came from and whoever reads it, a later epoch costs the master one request for 50 files.
# The tables of names, leases and handles are smaller than each data set.
# run-bats: 25 s
load ../lib
load ../own-cluster
load ../s3
load ../catalog

setup_file() { s3_install; }

begin() { # FILES
    export CV_TEST_BOUNDS=client_view_inodes=16,client_view_names=16,client_cached_opens=1,meta_lease_bytes=4096
    files=$1 directories=1 seed=0 set=$CLUSTER/a/set
    long_leases
    s3_start data
    up --gateway >exports
    # shellcheck disable=SC1091
    . ./exports
}

objects() { "$CV_TOOLS/cv-epoch" link "$s3_data/data" "$files" 1; }
attach() { c mount s3://data :/set "${s3_params[@]}" --param max_staleness=never "$@"; }

written() {
    attach --mode fs
    host writer
    "$CV_TOOLS/cv-epoch" write "$CLUSTER/writer/set" "$files" 1
    cv umount "$CLUSTER/writer"
    c sync flush :/set
}

by_gateway() {
    local bytes
    bytes=$(curl -sf -Z --parallel-max 8 --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" 2>/dev/null \
        "$AWS_ENDPOINT_URL/set/p000/d000000/f[0000000-$(printf %07d $((files - 1)))]" | wc -c)
    [ "$bytes" = $((files * ${FILE_BYTES:-16384})) ]
}

# A process has its own catalog, so it counts its own last epoch.
by_library() {
    local spent
    spent=$(WARM=2 epoch :/set) || exit 1
    echo "the library: $spent"
    ((${spent##* } * 50 <= files))
}

# The first epoch may find or describe a file after its page has come. The second then fetches that page again.
third_is_cheap() { # COMMAND
    "$1"
    "$1"
    costs $((files / 50)) requests "$1"
}

# The mount comes last: its look-ups settle what a HEAD alone has left open.
all_readers_are_cheap() {
    by_library
    TICKETS=1 by_library
    third_is_cheap by_gateway
    host a -s fuse.entry_timeout_ms=1ms -s fuse.attr_timeout_ms=1ms
    third_is_cheap epoch
}

why_says() { c why --json ":/$1" | jq -e --arg text "$2" '.catalog | contains($text)'; }

@test "objects that were listed" {
    begin 200
    objects
    attach
    c load -r :/set
    all_readers_are_cheap
    why_says set/p000/d000000/f0000000 yes:
}

@test "objects that a HEAD has found in a large directory" {
    begin 100
    objects
    (cd "$s3_data/data/p000/d000000" && seq -f another%06g 1010 | xargs touch)
    s3_proxy --path continuation-token --count 1000 --wait 1000 # so no listing reaches the set
    s3_params[1]=endpoint=$s3_proxy_endpoint
    attach
    all_readers_are_cheap
    c fs stat :/set/p000/d000000/another001005 # a further name, as a listing would bring it
    costs 2 requests epoch
    costs 2 requests by_gateway
}

@test "files that were written here" {
    begin 200
    written
    all_readers_are_cheap
}

@test "tiny files that were written here, whose content the master has" {
    export FILE_BYTES=4096
    begin 200
    written
    all_readers_are_cheap
    host b
    name=set/p000/d000000/f0000007
    exec 7<"$CLUSTER/a/$name"
    printf fresh | dd conv=notrunc status=none of="$CLUSTER/b/$name"
    [ "$(head -c 5 <&7)" = fresh ]
    exec 7<&-
    [ "$(head -c 5 "$CLUSTER/a/$name")" = fresh ]
}

@test "a frozen set" {
    begin 200
    mkdir objects
    "$CV_TOOLS/cv-epoch" write objects "$files" 1
    s3_tree data objects
    c freeze s3://data :/set "${s3_params[@]}"
    all_readers_are_cheap
}

# bats test_tags=long
@test "a gateway remembers the ETags of a large data set" {
    long_leases
    export FILE_BYTES=16
    up --gateway >exports
    # shellcheck disable=SC1091
    . ./exports
    data_set 10000 1 never
    later_costs 200 requests by_gateway
}

# The set has three pages. After any change, the look-up of its root may fetch the first one again.
@test "a change of one attachment leaves the catalogs of the others alone" {
    long_leases
    export FILE_BYTES=16
    data_set 2100 2
    mkdir other
    "$CV_TOOLS/cv-epoch" link other 200 "$directories"
    c mount "file://$PWD/other" :/other
    host a
    pages() { requests_of master catalog_page; }
    change_and_read() {
        "$@" && epoch
    }
    files=200 warm "$CLUSTER/a/other"
    warm
    costs 1 pages change_and_read c mount update :/other --param max_staleness=2h
    c umount -y :/other
    until_ok 10 test ! -e "$CLUSTER/a/other/p000/d000000/f0000000"
    costs 1 pages change_and_read eval "c mount --mode fs 'file://$PWD/other' :/other && c umount -y :/other"
    run -1 costs 1 pages change_and_read c mount update :/set --param max_staleness=2h
    has "pages, 1 are allowed"
}

@test "cv why says why a file needs the master" {
    data_set 4 1 1h --mode fs
    host a
    echo scratch >"$CLUSTER/a/scratch"
    why_says scratch "in no store"
    why_says set/p000/d000000/f0000000 yes:
    exec 7>>"$set/p000/d000000/f0000001"
    why_says set/p000/d000000/f0000001 "open for writing"
    exec 7>&-
    c sync pause :/set
    echo more >>"$set/p000/d000000/f0000002"
    why_says set/p000/d000000/f0000002 unsaved
    c sync resume :/set
    truncate -s 1M "$store/large"
    c mount "file://$store" :/steady --param max_staleness=never
    why_says steady/large "too large"
    c mount "file://$store" :/brief --param max_staleness=1s
    until_ok 20 why_says brief/p000/d000000/f0000003 max_staleness
}
