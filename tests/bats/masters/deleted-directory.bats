#!/usr/bin/env bats
# A daemon's directory is deleted while it runs. It notices when its database needs a new file.
# run-bats: 10 s
load ../lib
load ../masters

# A flood of writes fills the database's memory.
ends_with_cause() { # DAEMON DIRECTORY
    make_nodes 1
    sed -i -e '/^journal:/a\  memtable_bytes: 4MiB' -e '/^master:/a\  flush_interval_ms: 100ms' n1/node.yaml
    format_single 1
    start_node 1
    until_ok 20 grep -q 'info: ready' m1.log
    until_ok 20 grep -q 'leading in term' m1.log
    own
    mv "$2" deleted
    rm -r deleted
    start flood "$CV_TOOLS/cv-flood" write "127.0.0.1:${mport[1]}" 600 8 64
    until_ok 60 test ! -e "/proc/${started[$1]}/exe"
    run cat "$1.log"
    has "$PWD/$2/"
    has "its directory was deleted, moved or unmounted"
    lacks damaged
    lacks crashed
}

@test "a master whose directory is deleted ends, and says why" {
    ends_with_cause m1 n1/master
}

# bats test_tags=long
@test "a journal whose directory is deleted ends, and says why" {
    ends_with_cause j1 n1/journal
}
