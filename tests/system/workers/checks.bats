#!/usr/bin/env bats
# Which workers the commands on the cache query.
# run-bats: 6 s, unshare
load ../lib
load ../masters
load ../s3
load ../hosts

setup_file() { s3_install; }

count_of() { echo "op_seconds_count{op=\"$1\"}"; }
has_more() { (($(metric "$1" "$(count_of "$2")") > $3)); } # WORKER OPERATION COUNT

@test "cv load --check queries only the owner of a cached file, and finds copies on other workers" {
    found 1
    for name in a b c d e f g h; do object $name 5000; done
    for workers in 2 5; do
        cvc load -r :/b
        while ((${#wport[@]} < workers)); do add_worker $((${#wport[@]} + 1)); done
        cvc load -r --check --require-all :/b # some files have new owners, which lack them
        cvc load :/b/a
        before=$(total "$(count_of presence)")
        cvc load --check --require-all :/b/a
        [ "$(total "$(count_of presence)")" = $((before + 1)) ]
    done
    cvc free -r :/b
    cvc fs du --cached :/b --json | jq -e '.[0].cached == 0'
}

# OPERATION ARGUMENT...: each of two workers gets its request while the other one is stopped.
runs_in_parallel() {
    local n before pid reached
    for n in 1 2; do
        before=$(metric $n "$(count_of "$1")")
        kill -STOP "${started[w$((3 - n))]}"
        cvc --timeout 60s "${@:2}" 3>&- &
        pid=$!
        reached=yes
        until_ok 20 has_more $n "$1" "$before" || reached=no
        kill -CONT "${started[w$((3 - n))]}"
        wait $pid
        [ $reached = yes ]
    done
}

@test "free, unpin, fs du --cached and fsck query the workers in parallel" {
    MASTER_LINES=('worker_down_ms: 120s')
    found 2
    object a 5000
    cvc load :/b/a
    runs_in_parallel presence fs du --cached :/b
    runs_in_parallel presence fsck :/b
    runs_in_parallel unpin unpin -r :/b
    runs_in_parallel free free -r :/b
}
