#!/usr/bin/env bats
# run-bats: 1500 s, long, once, memory
# Samples of the triples with all clients. Something happens between each two calls.
load ../system/lib
load ../system/s3
load ../system/writeback
load model
load sequences

: "${SAMPLE:=600}"

# The clients hold descriptors meanwhile. The script runs in the test's directory.
between_calls() { # KIND SCRIPT
    between="bash between"
    declare -f c pid_of kill_daemon cluster_start kill_and_start >between
    echo "set -e; $2" >>between
    enumerate "$1" --length 3
}

for_kinds() { # SCRIPT KIND...
    local kind
    for kind in "${@:2}"; do
        mkdir "$kind"
        cd "$kind" || return
        between_calls "$kind" "$1"
        cluster_stop
        end_started
        started=()
        cd ..
    done
}

@test "nothing happens between the calls" {
    for_kinds true plain scratch fs rw
}

@test "write-back saves everything" {
    for_kinds "c --timeout 300s sync flush --open :/s" fs rw
}

@test "the master is killed" {
    for_kinds "kill_and_start master" scratch fs rw
}

@test "the worker is killed" {
    for_kinds "kill_and_start worker" scratch fs rw
}

@test "the daemon of the mount is killed" {
    for_kinds 'kill -9 "$(pgrep -f "^cv-mountd .* $PWD/m$")"' scratch fs rw
}
