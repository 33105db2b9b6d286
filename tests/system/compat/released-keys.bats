#!/usr/bin/env bats
# A closed cluster of 0.7 has no TLS. Its hosts are upgraded one by one, while all connections use TCP.
# run-bats: 20 s, long
load ../lib
load ../masters
load ../keys
load ../s3

setup_file() {
    s3_install
    OLD=$("$CV_ROOT/tests/compat/build-release" 3>&-)
    export OLD
}

old() { PATH=$OLD:$PATH "$@"; }

both_work() { # NAME
    head -c 1M /dev/urandom >data
    cp data "hosts.mnt/$1"
    sync "hosts.mnt/$1"
    as hosts fs cat ":/$1" | cmp - data
    as hosts fs put data ":/new-$1"
    cmp data "hosts.mnt/new-$1"
}

@test "the old mount works at each step, and afterwards even the old cv sends no secret in clear" {
    old found 3 --closed
    s3_start before after
    old cvc auth add hosts --file hosts.key
    old mount_as hosts :/
    capture before
    old cvc mount s3://before :/before "${s3_params[@]}"
    end_capture
    grep -qaF "$s3_secret" before
    both_work start
    for n in 1 2 3; do
        stop_node "$n"
        start_node "$n"
        until_ok 30 cvc cluster status
        both_work "node-$n"
    done
    stop worker
    start worker cv-worker -c n1/node.yaml
    until_ok 30 cvc upgrade finish
    both_work finished
    capture after
    old as hosts fs ls :/before
    CURVINE_KEY_FILE=n1/cluster.key old cv -c client.yaml mount s3://after :/after "${s3_params[@]}"
    end_capture
    grep -qaF "$HOSTNAME" after # of the greetings
    run -1 grep -caF "$s3_secret" after
    run ! grep 'has ended at the master' hosts.log
}
