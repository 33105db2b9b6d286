#!/usr/bin/env bats
# Cached data across hosts, counted at a real S3 server: one fetch for the whole cluster.
# run-bats: 70 s, unshare
load ../lib
load ../masters
load ../s3
load ../hosts

setup_file() { s3_install; }

MiB=1048576

is_clean() { cvc why --blocks "$1" >why.txt && ! grep 'written by a client' why.txt; }

# NAME WORDS N: on each of N hosts, cv why gives this reason for every block
all_say() {
    local n
    for n in $(seq "$3"); do
        cv_on "$n" why --blocks ":/b/$1" --json | tee why.json
        jq -e --arg words "$2" '(.blocks | length) > 0 and all(.blocks[]; tostring | contains($words))' why.json
    done
}

# bats test_tags=long
@test "16 hosts read a cold object at once: it is fetched once, and no worker sends more than three times its size" {
    BLOCK=64MiB found 16
    object model $((16 * MiB))
    all_read model $(seq 16)
    echo "fetched $(fetched); sent: $(of_all read_bytes_total | xargs)"
    [ "$(fetched)" = $((16 * MiB)) ]
    (($(most read_bytes_total) <= 3 * 16 * MiB))
    (($(total crowded_reads_total) > 0))
}

# bats test_tags=long
@test "workers are added, and one is drained: nothing is fetched again" {
    found 2
    object big $((120 * MiB + 17)) # so many blocks that the new workers own some
    object small 5000
    for name in big small; do reads 0 $name; done
    [ "$(fetched)" = $((120 * MiB + 5017)) ]
    add_worker 3
    add_worker 4
    cv_on 0 why :/b/big --json | jq -e '.cached == .size and any(.reads[]; .why | test("copies it from there"))'
    for name in big small; do reads 0 $name; done
    (($(metric 3 peer_bytes_total) + $(metric 4 peer_bytes_total) > 0))
    cv_on 0 why --blocks :/b/big | grep 'copied from worker'
    cvc node drain "$(worker_id 1)"
    settle
    for name in big small; do reads 0 $name; done
    [ "$(fetched)" = $((120 * MiB + 5017)) ]
}

# bats test_tags=long
@test "after write-back nothing is fetched, with one replica or two" {
    ATTACH=(--mode fs --replicas 1)
    found 8
    head -c $((40 * MiB + 17)) /dev/urandom >big
    mkdir few
    for n in $(seq 20); do head -c 9000 /dev/urandom >"few/$n"; done
    for replicas in 1 2; do
        cvc mount update :/b --replicas $replicas
        cv_on 1 fs put big :/b/big$replicas
        cv_on 1 fs put -r few :/b/few$replicas
        cvc export -r :/b
        cmp "$s3_data/bucket/big$replicas" big
        for name in "few$replicas"/{1..20} big$replicas; do until_ok 20 is_clean ":/b/$name"; done
        cv_on 0 fs cat :/b/big$replicas | cmp - big
        cv_on 0 fs get -r :/b/few$replicas got$replicas
        diff -r few got$replicas
        [ "$(fetched)" = 0 ]
    done
    (($(total peer_bytes_total) > 0))
}

@test "a host keeps what it reads again, and then reads it without the others" {
    BLOCK=2MiB found 3
    object model $((30 * MiB))
    reads 1 model
    [ "$(metric 1 host_copy_bytes)" = 0 ]
    cv_on 1 why :/b/model | grep 'load --everywhere'
    reads 1 model
    (($(metric 1 host_copy_bytes) > 0))
    cv_on 1 why :/b/model --json | jq -e '.slowest == "local"'
    until_ok 20 eval 'cvc top --once workers --json | jq -e "[.. | .peer_bytes_per_s? | numbers] | length == 3"'
    stop w2 KILL
    stop w3 KILL
    reads 1 model
    [ "$(fetched)" = $((30 * MiB)) ]
}

# bats test_tags=long
@test "a model that fits into the free space is read here, and gives that space back" {
    CACHE=64MiB BLOCK=1MiB found 4
    object model $((48 * MiB))
    for _ in 1 2; do reads 1 model; done
    before=$(metric 1 host_copy_bytes)
    ((before > 64 * MiB * 30 / 100))
    sent=$(total read_bytes_total)
    reads 1 model
    (($(total read_bytes_total) == sent))
    for ((n = 0; n < 100 && $(metric 1 host_copy_bytes) > before - 4 * MiB; n++)); do
        object "$n" $((3 * MiB)) # it fits between nine tenths of a cache and the start of eviction
        reads 0 "$n"
    done
    ((n < 100))
    [ "$(metric 1 evicted_bytes_total)" = 0 ]
    reads 0 model
    [ "$(fetched)" = $(((48 + 3 * n) * MiB)) ]
}

# bats test_tags=long
@test "host copies displace no other data beyond their share, and a pass over more than the cache makes none" {
    CACHE=64MiB found 4
    object large $((80 * MiB))
    object last $((16 * MiB))
    for _ in 1 2 3; do reads 1 large; done
    [ "$(metric 1 peer_bytes_total)" = 0 ]
    cvc free :/b/large
    for n in 1 2 3 4 5 6 7 8; do
        object $n $((8 * MiB))
        reads 1 $n
        reads 1 $n
        (($(metric 1 host_copy_bytes) <= 64 * MiB * 30 / 100 || $(metric 1 used_bytes) <= 64 * MiB * 94 / 100))
    done
    (($(metric 1 peer_bytes_total) > 64 * MiB * 30 / 100))
    cvc verify --quick :/b/{1..8}
    cvc config set worker.host_copy_percent=0
    until_ok 20 grep -q 'host_copy_percent is now 0' w1.log
    before=$(metric 1 peer_bytes_total)
    for _ in 1 2 3; do reads 1 last; done
    [ "$(metric 1 peer_bytes_total)" = "$before" ]
}

# bats test_tags=long
@test "cv load --everywhere puts a model on every worker with one fetch, in a closed cluster" {
    found 4 --closed
    object model $((30 * MiB))
    object config 5000
    run -1 cvc verify --quick --everywhere -r :/b
    run -2 cvc load --check --everywhere :/b/model
    cvc load --everywhere --range 0-12MiB :/b/model
    cvc load --check :/b/model --json | jq -e --argjson bytes $((12 * MiB)) '.[0].cached == $bytes'
    cvc load --everywhere -r :/b --json | jq -se --argjson bytes $((30 * MiB + 5000)) 'last.bytes == $bytes'
    cvc verify --everywhere -r :/b
    all_say model 'by cv load' 4
    [ "$(fetched)" = $((30 * MiB + 5000)) ]
    [ "$(total host_copy_bytes)" = 0 ]
    cvc auth add reader --role read-only --file reader.key
    head -2 n1/node.yaml >client.yaml
    for n in 2 3 4; do stop w$n KILL; done
    CURVINE_KEY_FILE=reader.key on 1 cv -c client.yaml fs cat :/b/model | cmp - model
    [ "$(fetched)" = $((30 * MiB + 5000)) ]
}

# bats test_tags=long
@test "a mount with a key reads a host copy in the requested tier, and passes it through" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    TIER=HDD BLOCK=2MiB found 3 --closed
    object model $((30 * MiB))
    cvc load --everywhere --tier HDD :/b/model
    cv_on 1 why --blocks :/b/model --json | jq -e 'all(.blocks[]; .tier == "HDD" and .from == "local")'
    cv_on 1 why :/b/model --json | jq -e '.passthrough | startswith("possible")'
    cvc auth add reader --role read-only --subtree :/b --file reader.key
    object other $((30 * MiB))
    cvc refresh :/b
    mkdir one.mnt
    host_command 1
    start fuse "${host[@]}" cv-fuse -c n1/node.yaml -s cluster.key_file=reader.key -s fuse.http_port=0 :/b "$PWD/one.mnt"
    until_ok 20 grep -q ': ready$' fuse.log
    mounted=/proc/${started[fuse]}/root$PWD/one.mnt
    for _ in 1 2; do dd if="$mounted/other" iflag=direct bs=1M status=none | cmp - other; done
    stop w2 KILL
    stop w3 KILL
    for name in model other; do dd if="$mounted/$name" iflag=direct bs=1M status=none | cmp - $name; done
    cmp "$mounted/model" model
    if grep -q 'requests up to.* passthrough' fuse.log; then
        curl -s "http://127.0.0.1:${wport[1]}/metrics" | grep '_count{op="block_open_whole"} [1-9]'
    fi
    [ "$(fetched)" = $((60 * MiB)) ]
}

@test "a worker of the tree hangs, or has damaged bytes: readers get the right ones" {
    BLOCK=64MiB found 4
    object model $((8 * MiB))
    reads 0 model
    owner=$(owner_of model)
    mapfile -t others < <(seq 4 | grep -vx "$owner")
    reads "${others[0]}" model
    reads "${others[0]}" model # the first of the tree
    file=$(find "w${others[0]}/files" -type f -size +1M)
    printf 'damage' | dd of="$file" bs=1 seek=$((3 * MiB)) conv=notrunc status=none
    reads "${others[1]}" model
    reads "${others[1]}" model
    grep "chunk 3: .*CV_DATA_DAMAGED" "w${others[0]}.log"
    cv_on "${others[1]}" why :/b/model | grep -E "copied from worker ($(worker_id "${others[0]}")|$(worker_id "$owner"))" # the last range
    kill -STOP "${started[w${others[0]}]}"
    reads "${others[2]}" model
    reads "${others[2]}" model
    (($(metric "${others[2]}" peer_failures_total) > 0))
    [ "$(metric "${others[2]}" peer_bytes_total)" = $((8 * MiB)) ]
    [ "$(fetched)" = $((8 * MiB)) ]
}

# bats test_tags=long
@test "cv pin --everywhere keeps a model on every worker through cv free, until cv unpin" {
    found 3
    object model $((10 * MiB))
    cvc pin --everywhere :/b/model
    all_say model 'by cv pin' 3
    cvc free :/b/model || true
    cvc verify --quick --everywhere :/b/model
    [ "$(fetched)" = $((10 * MiB)) ]
    cvc unpin :/b/model
    cvc free :/b/model
    for n in 1 2 3; do until_ok 20 eval '(($(metric $n used_bytes) < MiB))'; done
}

feeds() { metric "$1" 'op_seconds_count{op="block_feed"}'; }
has_fed() { (($(feeds "$1") >= $2)); }

# One of the two stands in for the owner. If that is the child, the parent asks it for the block that it expects from the parent.
# bats test_tags=long
@test "an owner dies while its tree waits: no two workers wait for each other" {
    BLOCK=64MiB found 3
    object model $((2 * MiB))
    reads 0 model
    owner=$(owner_of model)
    for order in sort 'sort -r'; do
        mapfile -t tree < <(seq 3 | grep -vx "$owner" | $order)
        for n in "${tree[@]}"; do reads "$n" model; done # the next read makes a host copy
        until_ok 20 cvc free :/b/model
        failures=$(metric "${tree[1]}" peer_failures_total) readers=()
        kill -STOP "${started[proxy]}"
        for n in "${tree[@]}"; do
            fed=$(feeds "$owner")
            reads "$n" model 3>&- &
            readers+=($!)
            until_ok 20 has_fed "$owner" $((fed + 1))
        done
        stop "w$owner" KILL
        kill -CONT "${started[proxy]}"
        for pid in "${readers[@]}"; do wait "$pid"; done
        [ "$(metric "${tree[1]}" peer_failures_total)" = "$failures" ]
        start_worker "$owner"
        until_ok 20 has_beaten "${wport[$owner]}" 2
        settle
    done
}
