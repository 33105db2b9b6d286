#!/usr/bin/env bats
# Provisional changes: a small file in an old directory waits for the journal once. A stopped journal shows what does not wait, and
# killing it loses exactly those changes. tests/unit/meta/test_meta_provisional.c has the leader's rules.
# run-bats: 50 s
load ../lib
load ../own-cluster
load ../provisional
load ../restart

freeze_journal() { frozen=$(pid_of journal) && kill -STOP "$frozen"; }
has_ended() { [ -z "$(pid_of "$1")" ]; }

# Both die with what the journal has not read.
lose_the_rest() {
    kill -9 "$(pid_of master)" "$frozen"
    until_ok 20 has_ended master
    until_ok 20 has_ended journal
    frozen=
    up
}

# $A/d/old is replaced, up to its content, without the journal. The writer goes on when the file "go" is there, and its log ends with
# what came of that.
replace_without_journal() {
    head -c 20000 /dev/urandom >content
    c fs mkdir :/d
    echo old | tee "$A/d/old" >"$A/d/gone"
    freeze_journal
    start writer python3 -uc 'import os, sys, time
os.chdir(sys.argv[1])
os.unlink("old"), os.unlink("gone")
with open("old", "xb", buffering=0) as file:
    os.fchmod(file.fileno(), 0o640)
    print("inode", os.fstat(file.fileno()).st_ino)
    while not os.path.exists(sys.argv[2] + "/go"):
        time.sleep(0.01)
    file.write(open(sys.argv[2] + "/content", "rb").read())
    print("written")
print("closed")' "$A/d" "$PWD"
    until_ok 10 grep -q inode writer.log
}

writer_goes_on_until() { touch go && until_ok 10 grep -q "$1" writer.log; }

is_replaced_file() {
    cmp content "$B/d/old"
    [ "$(stat -c %a "$B/d/old")" = 640 ]
    [ "$(ls "$B/d")" = old ]
    c fsck
}

@test "close and fsync wait for the journal, and so do other hosts and --names sync" {
    hosts_up 60s
    host strict -s fuse.names=sync
    replace_without_journal
    writer_goes_on_until written
    start locker python3 -uc 'import sys; file = open(sys.argv[1], "w"); print("opened"); file.close(); print("closed")' "$A/d/lock"
    until_ok 10 grep -q opened locker.log
    run -124 timeout 0.5 sync "$A/d"
    run -124 timeout 0.5 stat "$B/d/gone"
    run -124 timeout 0.5 python3 -c 'import sys; open(sys.argv[1], "w")' "$CLUSTER/strict/file"
    run ! grep closed writer.log locker.log
    kill -CONT "$frozen"
    until_ok 10 grep -q closed writer.log
    until_ok 10 grep -q closed locker.log
}

@test "the mount replays what a master has taken with it, and no program notices" {
    hosts_up 60s
    replace_without_journal
    writer_goes_on_until written
    lose_the_rest
    writer_goes_on_until closed
    sync "$A/d"
    is_replaced_file
    grep -x "inode $(stat -c %i "$B/d/old")" writer.log
}

@test "a mount's next daemon replays what a master has lost, and so does the last daemon of a killed mount" {
    hosts_up 3s
    replace_without_journal
    crash a
    lose_the_rest
    writer_goes_on_until closed
    is_replaced_file
    rm "$A/d/old" && echo last >"$A/d/last"
    freeze_journal
    timeout 10 rm "$A/d/last"
    stop a KILL
    lose_the_rest
    until_ok 10 test ! -e "$B/d/last"
}

@test "a mount that comes too late takes nothing from others, and close and fsync say so" {
    hosts_up 1500ms
    replace_without_journal
    signal_mount STOP "${started[a]}"
    lose_the_rest
    echo other | c fs put - :/d/old
    signal_mount CONT "${started[a]}"
    until_ok 10 grep 'provisional changes' a.log
    run -1 sync "$A/d"
    has 'Input/output error'
    writer_goes_on_until OSError
    [ "$(cat "$A/d/old")" = other ]
}

@test "cv fs put and tar x go on through failovers, past the least bounds" {
    export CV_TEST_BOUNDS=client_provisional=3,meta_own_ids=3
    up --masters 3
    host a
    make_tree
    c fs mkdir :/put :/tar
    (while [ ! -e enough ]; do c fs put -r tree :/put/ && tar xf tree.tar -C "$CLUSTER/a/tar" && echo >>rounds || exit; done) 3>&- &
    local work=$! n
    for n in 1 2 3; do
        : >rounds
        until_ok 60 test -s rounds
        kill -9 "$(answer_of 20 leader_pid)"
        up
    done
    touch enough
    wait $work
    diff -r tree "$CLUSTER/a/put/tree"
    tar df tree.tar -C "$CLUSTER/a/tar"
    c fsck
}

leader_pid() {
    local place
    place=$(c node list --json | jq -e '[.[] | select(.role == "master").state] | index("leading")') &&
        c local status --json | jq -e "[.[] | select(.daemon | startswith(\"cv-master\")).pid][$place]"
}
