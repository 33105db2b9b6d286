#!/usr/bin/env bats
# A daemon's directory is deleted while it runs. A master notices at its next flush, a journal within a second of a write.
# run-bats: 10 s
load ../lib
load ../masters

ends_with_cause() { # DAEMON DIRECTORY
    make_nodes 1
    sed -i '/^master:/a\  flush_interval_ms: 100ms' n1/node.yaml
    format_single 1
    start_node 1
    until_ok 20 grep -q 'info: ready' m1.log
    until_ok 20 grep -q 'leading in term' m1.log
    own
    mv "$2" deleted
    rm -r deleted
    start flood "$CV_TOOLS/cv-flood" write "127.0.0.1:${mport[1]}" 1 1 1
    until_ok 20 test ! -e "/proc/${started[$1]}/exe"
    run cat "$1.log"
    has "$PWD/$2/"
    has "its directory was deleted, moved or unmounted"
    lacks damaged
    lacks crashed
}

@test "a master whose directory is deleted ends, and says why" {
    ends_with_cause m1 n1/master
}

@test "a journal whose directory is deleted ends, and says why" {
    ends_with_cause j1 n1/journal
}
