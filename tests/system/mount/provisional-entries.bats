#!/usr/bin/env bats
# What provisional changes cost, in log entries. Timers add entries too, so these tests need a machine that is not busy.
# run-bats: 6 s, alone
load ../lib
load ../own-cluster
load ../provisional

entries() { master_metric curvine_master_batches_total; }

# The leader would store it once a second.
without_history() { c config set master.history_ms=0; }

# The command adds at most one log entry, and so one sync, for each file. A few more are for its session and for pauses of the machine.
# $directories: how many it makes, for an entry each.
once_a_file() {
    local before
    before=$(entries)
    "$@"
    echo "$(($(entries) - before)) entries for $FILES files"
    [ $(($(entries) - before)) -le $((FILES + ${directories:-0} + 6)) ]
}

write_files() { head -c 16384 tree.tar >small && for n in $(seq $FILES); do cp small "$1/$n"; done; }

# The tree is there already, and is not the mount's own.
unpack_again() { # DIR
    tar xf tree.tar -C "$B/$1"
    ls -R "$A/$1" >/dev/null
    once_a_file tar xf tree.tar -C "$A/$1"
    tar df tree.tar -C "$B/$1"
}

@test "tar x over an old tree, new files, a default ACL and cv fs put cost one log entry a file" {
    hosts_up 3s
    without_history
    make_tree
    c fs mkdir :/plain :/acl :/put
    unpack_again plain
    once_a_file write_files "$A/plain"
    setfacl -d -m u:1234:rw "$A/acl"
    unpack_again acl
    getfacl -n "$B/acl/tree/x/20" | grep user:1234
    directories=3 once_a_file c fs put -r --threads 1 tree :/put/
    diff -r tree "$B/put/tree"
    c fsck
}

@test "unpacked files cost one log entry each with replicas, the trash and write-back" {
    hosts_up 3s --workers 2
    without_history
    make_tree
    mkdir bucket
    c mount --mode scratch --replicas 2 --copy now :/twice
    unpack_again twice
    [ "$(c fs blocks :/twice/tree/x/20 --json | jq length)" = 2 ]
    [ "$(c trash list :/twice --json | jq length)" = $FILES ]
    c mount --mode fs "file://$PWD/bucket" :/fs
    c sync pause :/fs
    unpack_again fs
    c sync resume :/fs
    c sync flush
    diff -r tree bucket/tree
}
