#!/usr/bin/env bats
# Programs delete and sort by the times of directories, which a bucket does not store.
# run-bats: 25 s
load ../lib
load ../gateway
load ../s3
load ../inventory
load ../directory-times

object() { # KEY DAYS_AGO [JSON]: a line of the inventory
    printf '%s\t{"time": %d%s}\n' "$1" $((EPOCHSECONDS - $2 * 86400)) "${3:+, $3}"
}

expired_are() { # DIRECTORY NAMES: what a nightly cleanup would delete
    [ "$(find "$1" -mindepth 1 -maxdepth 1 -type d -mtime +30 -printf '%f\n' | sort | xargs)" = "$2" ]
}

times_of() { # DIRECTORY
    (cd "$1" && find . -mindepth 1 -type d -printf '%p %T@ %C@\n' | sort)
}

# Returns once all that the leader knew before has expired.
outlast_staleness() {
    object "tick/$((++ticks))" 0 >>keys
    until_ok 30 test -e "m/tick/$ticks"
    object "tick/$((++ticks))" 0 >>keys
    until_ok 30 eval "ls m/tick | grep -qx $ticks"
}

@test "times follow a local disk with --rw" {
    times_follow_disk "${SEED:-1}" 80 --rw --param attributes=none
}

@test "times follow a local disk in a read-only attachment" {
    times_follow_disk "${SEED:-1}" 80
}

@test "a cleanup by age spares what another program has changed since the last night" {
    for run in finished resumed rewritten rotated thinned; do object "runs/$run/checkpoint-500/model" 40 && object "runs/$run/log" 40; done >keys
    inventory
    attach --rw --param max_staleness=1s
    mount_data
    ls m/runs/rotated
    expired_are m/runs "finished resumed rewritten rotated thinned"
    grep -v 'rotated/checkpoint\|thinned/log' keys >keys.new
    for key in runs/{resumed,rotated}/checkpoint-1000/model runs/rewritten/log; do object "$key" 0; done >>keys.new
    mv keys.new keys
    until_ok 30 expired_are m/runs finished
}

@test "the time in a marker holds until an object comes after it" {
    local stored="\"body\": \"\", \"meta\": {\"mode\": \"16877\", \"uid\": \"0\", \"gid\": \"0\", \"mtime\": \"$((EPOCHSECONDS - 50 * 86400))\"}"
    { object runs/restored/ 0 "$stored" && object runs/restored/f 0 && object runs/running/ 50 "$stored" && object runs/running/f 0; } >keys
    inventory
    attach --rw
    mount_data
    expired_are m/runs restored
}

@test "beyond the budget a directory is new, and such siblings still sort as they were written" {
    for step in 800 900 1000; do seq -f "$(object "runs/$step/%g" $((50 - step / 100)))" 1000 2000; done >keys
    object runs/800/last 0 >>keys
    inventory
    attach
    mount_data
    expired_are m/runs ""
    # shellcheck disable=SC2011,SC2012
    [ "$(ls -tr m/runs | xargs)" = "800 900 1000" ]
    c mount update :/data --param attributes=none
    c mount update :/data --rw
    until_ok 30 expired_are m/runs "1000 900"
}

@test "the copies of a rename, and our own late uploads, move no time" {
    for key in runs/step-100/{a,b,state/c} runs/step-200/a; do object "$key" 40; done >keys
    inventory
    attach --rw --param max_staleness=1s
    mount_data
    ls -lR m
    mv m/runs/step-100 m/runs/step-0100
    exec 7>m/runs/step-200/late
    outlast_staleness
    echo text >&7
    exec 7>&-
    c sync flush
    times_of m/runs >before
    for _ in 1 2; do
        outlast_staleness
        times_of m/runs | diff before -
    done
    expired_are m/runs step-0100
}

@test "forgetting moves no time, and a program that polls the time still sees a new name" {
    { object runs/old/a 40 && object runs/old/b 40; } >keys
    inventory
    attach --param max_staleness=1s
    mount_data
    ls m/runs/old
    before=$(stat -c '%.9Y %.9Z' m/runs/old)
    c free --names -r :/data/runs/old
    outlast_staleness
    [ "$(stat -c '%.9Y %.9Z' m/runs/old)" = "$before" ]
    object runs/old/c 0 >>keys
    until_ok 30 eval '[ "$(stat -c %Y m/runs/old)" -gt $((EPOCHSECONDS - 86400)) ]'
}

@test "a slow LIST for the time of one directory does not fail the listing of its parent" {
    for key in runs/{README,fast/f,slow/f}; do object "$key" 40; done >keys
    inventory
    s3_proxy --path slow --count 1000 --wait 600
    attach
    mount_data
    expired_are m/runs fast
    grep -q hurt proxy.log
}
