#!/usr/bin/env bats
# Host copies of written files, and models that are gathered on their reader's host.
# run-bats: 40 s, unshare, disk
load ../lib
load ../masters
load ../s3
load ../hosts
load ../restart

setup_file() { s3_install; }

MiB=1048576

eval "hosts_$(declare -f teardown)"
teardown() {
    local name
    for name in loader fuse1 fuse2 fuse3; do [ -z "${started[$name]:-}" ] || stop "$name" || true; done
    hosts_teardown
    [ ! -e wrong ] # `is_local` is also called where it may fail
}

# Host 1 writes :/rl/weights, so its worker has the only replica.
weights() { # MIB
    head -c $(($1 * MiB + 17)) /dev/urandom >weights
    cvc mount --mode scratch --replicas 1 :/rl
    cvc trash keep :/rl 0
    cv_on 1 fs put weights :/rl/weights
}

mount_on() { # HOST: sets m1 or m2
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir "m$1"
    host_command "$1"
    start "fuse$1" "${host[@]}" cv-fuse -c n1/node.yaml -s fuse.http_port=0 :/ "$PWD/m$1"
    until_ok 20 grep -q ': ready$' "fuse$1.log"
    printf -v "m$1" %s "/proc/${started[fuse$1]}/root$PWD/m$1"
}

has_weights() { cv_on "$1" fs cat :/rl/weights | cmp - weights; }
sent() { metric 1 read_bytes_total; }
copied() { metric "$1" peer_bytes_total; }
used() { metric "$1" used_bytes; }

# Does the command cost the writer's worker nothing?
is_local() {
    local before
    before=$(sent)
    "$@" || echo WRONG >>wrong
    [ "$(sent)" = "$before" ]
}

@test "cv load --everywhere copies a written file; the copies serve without its worker, and go with the file" {
    found 3
    weights 17
    run ! cvc verify --quick --everywhere :/rl/weights
    run -0 cvc load -r --everywhere :/rl
    [[ $output == *"17.0 MiB is written data: each worker without a replica has a cached copy"* ]]
    cvc verify --everywhere :/rl/weights
    for n in 2 3; do [ "$(copied $n)" = $((17 * MiB + 17)) ]; done
    cvc fsck
    cvc free :/rl/weights
    (($(used 2) < MiB))
    cvc load --everywhere :/rl/weights
    stop w1 KILL
    for n in 2 3; do has_weights $n; done
    cvc fs rm :/rl/weights
    for n in 2 3; do until_ok 20 eval '(($(used $n) < MiB))'; done
}

@test "a second read makes a host copy, which is replaced when it is damaged" {
    found 2
    weights 9
    has_weights 2
    [ "$(copied 2)" = 0 ]
    has_weights 2
    is_local has_weights 2
    stop w2
    find w2/files -type f -size +8M -exec dd if=/dev/zero of={} bs=1k seek=5000 count=1 conv=notrunc \;
    start_worker 2
    settle
    until_ok 20 eval 'has_weights 2 && grep damaged w2.log'
    until_ok 20 is_local has_weights 2
}

@test "every change of a copied file succeeds, and no reader gets its old bytes" {
    found 2
    weights 9
    mount_on 1
    mount_on 2
    exec 7<"$m1/rl/weights" 8<"$m2/rl/weights" # both mounts keep their state of the file
    reads_all() { dd if=/dev/fd/8 iflag=direct bs=1M status=none | cmp - weights && cmp "$m2/rl/weights" weights && has_weights 2; }
    for writer in "$m1" "$m1" "$m2"; do
        for change in 'dd if=new of=$0 bs=1000 seek=5000 conv=notrunc' 'cat new >>$0' 'truncate -s -5000 $0 && truncate -s +5000 $0' \
            'fallocate -p -o $((RANDOM * 100)) -l 70000 $0' 'cp weights copy && dd if=new of=copy conv=notrunc && cp -p copy $0'; do
            until_ok 20 eval 'cvc load --everywhere :/rl/weights && cvc verify --quick --everywhere :/rl/weights && is_local has_weights 2'
            head -c 3000 /dev/urandom >new
            for file in "$writer/rl/weights" weights; do bash -c "RANDOM=${#writer}; $change" "$file" 2>/dev/null; done
            reads_all
        done
    done
}

@test "a file gets copies before its upload, and an open reader outlives their eviction, its mount's daemon and its worker" {
    ATTACH=(--mode fs)
    BLOCK=16MiB found 3
    cvc sync pause :/b
    head -c $((9 * MiB)) /dev/urandom >weights
    cv_on 1 fs put weights :/b/weights
    cvc load --everywhere :/b/weights
    for reader in 2 3; do [ "$(copied $reader)" = 0 ] || break; done # the other one has the second replica
    [ "$(copied $reader)" = $((9 * MiB)) ]
    mount_on $reader
    mount=m$reader
    exec 8<"${!mount}/b/weights"
    reads_on() { dd iflag=direct bs=1M count=2 status=none <&8 >>got; }
    reads_on
    crash "fuse$reader"
    reads_on
    cvc free :/b/weights || true # it fails for the replicas, which are not uploaded
    until_ok 20 eval '(($(used $reader) < MiB))'
    reads_on
    cvc load --everywhere :/b/weights
    reads_on
    stop "w$reader" KILL
    reads_on
    cmp got weights
}

@test "a file that is being written gets no copies, and cv load says so" {
    found 2
    weights 9
    mount_on 1
    exec 7<>"$m1/rl/weights"
    run -0 cvc load --everywhere :/rl/weights
    has "still writes it"
    for _ in 1 2 3; do has_weights 2; done
    [ "$(copied 2)" = 0 ]
}

# bats test_tags=long
@test "16 hosts read new weights at once, and no worker sends more than three times their size" {
    BLOCK=64MiB found 17
    weights 16
    pids=()
    for n in $(seq 2 17); do
        has_weights "$n" 3>&- &
        pids+=($!)
    done
    for n in "${pids[@]}"; do wait "$n"; done
    echo "# the busiest worker has sent $(($(most read_bytes_total) * 100 / (16 * MiB))) % of the size" >&3
    (($(most read_bytes_total) <= 3 * (16 * MiB + 17)))
}

# A loader begins, and the condition becomes true. A busy worker may miss its turn, so the loader may begin again. It reads the same bytes.
gathers() { # FILE GOOD CONDITION [MIB]
    local _ result=1
    for _ in 1 2 3; do
        : >loader.log
        start loader "$CV_ROOT/tests/support/tools/load-in-jumps" "$1" "$2" "${4:-12}"
        until_ok 20 grep -qx read loader.log
        ! until_ok 12 eval "$3" || result=0
        stop loader || true
        ((result)) || break
    done
    return $result
}

@test "a model is gathered on its reader's host when the loader has only begun: from its writer, other workers and the disk" {
    found 2
    weights 64
    mount_on 2
    gathers "$m2/rl/weights" weights '(($(copied 2) > 64 * MiB))'
    is_local has_weights 2

    object model $((64 * MiB))
    cvc load :/b/model
    gathers "$m2/b/model" model 'cv_on 2 why --blocks :/b/model --json | jq -e "all(.blocks[]; .from == \"local\")"'
    [ "$(fetched)" = $((64 * MiB)) ]

    [ "$(stat -f -c %T w2)" != tmpfs ] || return 0
    sync -f w2
    file=$(find w2/files -type f -size $((64 * MiB))c)
    dd if="$file" iflag=nocache count=0
    gathers "$m2/b/model" model '(($(fincore -bno RES "$file") == 64 * MiB))'
}

@test "after the load of a written model, the page cache holds it once, and this host keeps its copy" {
    [ "$(stat -f -c %T .)" != tmpfs ] || skip "tmpfs keeps all pages"
    found 2
    weights 64
    mount_on 2
    gathers "$m2/rl/weights" weights '(($(copied 2) > 64 * MiB))' all
    until_ok 5 eval '(($(find w2/files -type f -exec fincore -bno RES {} + | paste -sd+) < 16 * MiB))'
    is_local cmp "$m2/rl/weights" weights
    is_local has_weights 2
}

@test "a file that was just written is sent without a copy" {
    found 2
    weights 9
    has_weights 2
    (($(metric 1 read_file_bytes_total) >= 8 * MiB))
}
