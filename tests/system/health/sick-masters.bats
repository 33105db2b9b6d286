#!/usr/bin/env bats
# The masters' disks and the clocks: rows of the table in sick-hosts.bash.
# run-bats: 650 s, long, once, unshare
load ../lib
load ../s3
load ../sick-hosts

@test "the leader's disk" { row leader-disk; }
@test "the disk of the leader's database" { row leader-db; }
@test "a follower's disk" { row follower-disk; }
@test "a clock" { row leader-clock worker-clock; }

slow_masters_are() { [ "$(c health --json | jq '[.[] | select(.code == "MASTER_DISK_SLOW")] | length')" = "$1" ]; }

@test "a follower whose database hangs counts as stopped, and leadership does not go round when all are slow" {
    local term master
    begin 0.1
    term=$(answer_of 20 term)
    choose follower-db
    ln -s hung "odd/$pid.disk"
    within 30 names_it MASTER_DISK_SLOW
    [ "$(term)" = "$term" ]
    choose leader-db
    run -3 c node ok-to-stop "${subject##*|}"
    has "slow or failing"

    for master in master master-2 master-3; do ln -sfn slow "odd/$(pid_of $master).disk"; done
    within 30 slow_masters_are 3
    for _ in $(seq 20); do until_ok 30 has_progress "$(wc -l <job.log)"; done
    [ "$(term)" -le $((term + 1)) ] # the leader may have noticed first
    rm odd/*.disk
    until_ok 60 is_healthy
    c node ok-to-stop "${subject##*|}"
    run -1 grep -v '^ok' job.log
}
