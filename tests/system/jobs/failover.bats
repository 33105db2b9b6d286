#!/usr/bin/env bats
# Jobs outlast their terminal, their worker and the leader. tests/bench/figures-jobs does the same with 100,000 objects.
# run-bats: 25 s, long
load ../lib
load ../s3
load ../jobs

@test "a load and a copy lose the terminal, the leader and a worker at once, and end with exact counters" {
    jobs_up --masters 3
    make_files
    c mount "file://$PWD/src" :/d
    copy=$(c copy "file://$PWD/src" "file://$PWD/dst" -T 1 --limit 10KiB --detach)
    until_ok 20 job_is "$copy" '.files == 33' # the first worker drives it
    worker_up second
    until_ok 20 workers_are 2
    load=$((copy + 1))
    start load cv --dir "$CLUSTER" load -r -T 1 --limit 10KiB :/d
    until_ok 20 job_is "$load" '.files == 32'

    kill -STOP "${started[load]}"
    kill -9 "$(pid_of worker)"
    kill_leader
    until_ok 30 c jobs limit "$copy" "$load" off
    for id in "$copy" "$load"; do
        [ "$(counts jobs watch "$id")" = "[$files,$bytes,0]" ]
        [ "$(job "$id" '[.state, .files_total, .bytes_total]')" = "[\"done\",$files,$bytes]" ]
    done
    diff -r src dst
    c verify -r :/d # also what the lost worker had

    # The old driver wakes up, changes nothing, and reports the end.
    before=$(job "$load" .)
    stop load CONT
    [ "$stopped" = 0 ]
    grep "load: $files files" load.log
    [ "$(job "$load" .)" = "$before" ]
}

has_fragment() { c fs ls :/out --json | jq -ne 'any(input[]; .size > 0)'; }

@test "a worker stops in the middle of a copy into --rw, also while the bucket hangs" {
    s3_install
    s3_start out
    jobs_up
    mkdir src
    head -c 100M /dev/urandom >src/large
    c mount --rw s3://out :/out "${s3_params[@]}"
    copy=$(c copy "file://$PWD/src" :/out --limit 2MiB --detach)
    for signal in CONT STOP; do
        until_ok 60 has_fragment
        worker=$(pid_of worker)
        kill -$signal "${started[s3]}"
        kill "$worker"
        until_ok 25 eval '[ -z "$(pid_of worker)" ]' # a call that waits for its deadline takes 30 s
        kill -CONT "${started[s3]}"
        cluster_start
    done
    c jobs limit "$copy" off
    c jobs watch "$copy"
    c verify :/out --against "file://$PWD/src"
    c copy s3://out "file://$PWD/back" "${s3_params[@]}"
    diff -r src back
    [ "$(c fs ls :/out --json | jq length)" = 1 ]
}
