#!/usr/bin/env bats
# Another program deletes or replaces an object that Curvine has listed, and that a change still needs.
# run-bats: 35 s
load ../lib
load ../s3
load ../writeback

attach_with() { # KEY...
    s3_start data
    seq 20000 >content
    for key; do s3_put data "$key" content; done
    attach --mode fs
    ls -R m
}

errors_are() { # PATH...: exactly these files are blocked, each because its object is gone
    [ "$(c sync errors --json | jq -r '.[] | select(.reason | test("held this file")) | .path' | sort | xargs)" = "$*" ] &&
        count_is blocked $#
}

waits_for() { # PATH OTHER
    c sync status --files --json | jq -e --arg path "$1" --arg other "$2" 'any(.path == $path and .waits_for == $other)'
}

@test "a file with unsaved data, or with another program's object at its new key, still delays all deletions" {
    attach_with a/{changed,moved} job/{1,2}
    c sync pause
    truncate -s 50000 m/a/changed
    mv m/a/moved m/a/taken
    rm m/job/1
    s3_delete data a/changed
    echo theirs | s3_put data a/taken -
    c sync resume
    until_ok 20 count_is blocked 2
    mv m/a/taken m/a/free
    until_ok 20 errors_are :/s/a/changed
    until_ok 20 waits_for :/s/job/1 :/s/a/changed
    echo theirs | s3_put data a/taken-too -
    mv m/a/free m/a/taken-too
    rm m/a/changed m/job/2
    until_ok 20 eval 'c sync errors | grep taken-too'
    until_ok 20 waits_for :/s/job/2 :/s/a/taken-too
}
