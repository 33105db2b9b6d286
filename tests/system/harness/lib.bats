#!/usr/bin/env bats
# The helpers of the other tests.

load ../lib

@test "started processes write to their log, are waited for, and give their exit status" {
    start server bash -c 'trap "echo bye; exit 7" TERM; echo up; while :; do sleep 0.05; done'
    alive server
    until_ok 10 grep -q up server.log
    stop server
    [ "$stopped" = 7 ]
    grep -q bye server.log
    run ! alive server
}

@test "a process can be killed and started again under its name" {
    start server sleep 100
    run -1 start server sleep 100
    stop server KILL
    [ "$stopped" = 137 ]
    start server sleep 100
    alive server
}

@test "until_ok waits for success and prints the last output when it gives up" {
    (sleep 0.3; touch it) 3>&- &
    until_ok 10 test -e it
    run -1 until_ok 1 bash -c 'echo so far; false'
    has "so far"
}

@test "free ports are free" {
    port=$(free_port)
    [ "$port" -gt 1023 ]
    run ! bash -c "exec 4<>/dev/tcp/127.0.0.1/$port"
    for i in 1 2 3 4; do
        (for _ in $(seq 25); do free_port; done) >"ports$i" 3>&- &
    done
    wait
    [ "$(sort -u ports? | wc -l)" = 100 ]
}

@test "answer_of prints the output of the try that succeeded" {
    only_second() { echo >>tries && wc -l <tries | tee /dev/stderr | grep -x 2; }
    [ "$(answer_of 10 only_second)" = 2 ]
}

@test "what one file mounts, others do not see" {
    unshare --mount true || skip "no mount namespace"
    mkdir point
    "$CV_ROOT/tests/support/own-mounts" sh -c 'mount -t tmpfs none point && touch point/inside'
    [ ! -e point/inside ]
}

waits_for_child() {
    sh -c 'echo $$ >child; exec sleep 100'
    true
}

has_ended() {
    ! grep -q . "/proc/$1/cmdline"
}

@test "the end of a test also ends the command that a started function waits for" {
    start function waits_for_child
    until_ok 10 test -s child
    end_started
    until_ok 3 has_ended "$(cat child)"
}

@test "the seed of a load repeats its bounds and options, and another seed gives others" {
    load ../../stress/load
    for choose in some_bounds some_options; do
        [ "$(SEED=7 $choose)" = "$(SEED=7 $choose)" ]
        [ "$(SEED=7 $choose)" != "$(SEED=8 $choose)" ]
    done
}

@test "a count of a log fails without the log, and is 0 with an empty one" {
    count_with() ( load "../$1" && "${@:2}" )
    counts=("distant requests GET" "inventory requests GET" "hub hub_count GET" "hub hub_sent f" "hosts fetched" "sick-hosts failures")
    echo 0 >counted
    for count in "${counts[@]}"; do
        run -1 count_with $count
        has "<cannot read"
    done
    touch {far,inventory,hub,proxy,job}.log
    for count in "${counts[@]}"; do
        run -0 count_with $count
        [ "$output" = 0 ]
    done
}
