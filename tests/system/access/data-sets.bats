#!/usr/bin/env bats
# One answer of the leader gives a worker the rights to a whole data set, and to nothing beside it.
# run-bats: 20 s
load ../lib
load ../masters
load ../keys

data_sets() { # [TOP IN THE ATTACHMENT [MODE [FLAG OF cv mount...]]]
    master_http=$(free_port) top=/set${1:-}
    long_leases
    found 1 --closed
    mkdir -p ".$top"
    for name in "$top" /other; do "$CV_TOOLS/cv-epoch" write ".$name" 600 2; done
    echo secret >set/beside
    chmod -R a+rX set other
    ((EUID)) || chgrp -R 1234 set # no key may act as the group of root
    find set -type f -exec chmod "${2:-644}" {} +
    for name in set other; do
        cvc mount "file://$PWD/$name" :/$name --param max_staleness=1h "${@:3}"
        cvc load -r :/$name
    done
    for name in "$top" /other; do epoch n1/cluster ":$name"; done
    worker=$(cvc node list | awk '$1 == "worker" { print $2 }')
}

epoch() { # KEY TOP
    CURVINE_KEY_FILE=$1.key CURVINE_CONFIG=client.yaml "$CV_TOOLS/cv-epoch" read "$2" 600 2 1
}

questions() {
    metric_at "$master_http" 'curvine_master_op_seconds_count{op="capability"}'
}

# On each connection, all eight threads may ask before the first response is there.
# The control loop has a connection, and so has each data loop (src/base/os/host.c).
is_cheap() { # KEY
    local before spent loops=$(($(nproc) / 2))
    loops=$((loops < 1 ? 1 : loops > 32 ? 32 : loops))
    before=$(questions)
    epoch "$1" ":$top" || exit 1
    spent=$(($(questions) - before))
    echo "$spent questions"
    ((spent > 0 && spent <= 8 * (1 + loops)))
}

peek_after_first() { # KEY :/PATH
    trespass "$1" peek "$worker" "$(inode_of ":$top/p000/d000000/f0000000")" "$(inode_of "$2")"
}

# bats test_tags=long
@test "a key with a subtree" {
    data_sets
    cvc auth add whole --subtree :/set --file whole.key
    cvc auth add part --subtree :/set/p000/d000000 --file part.key
    steadily is_cheap whole
    peek_after_first whole :/set/p000/d000001/f0000001
    run -1 peek_after_first whole :/other/p000/d000001/f0000001
    has CV_OUTSIDE_SUBTREE
    peek_after_first part :/set/p000/d000000/f0000002
    run -1 peek_after_first part :/set/p000/d000001/f0000001
    has CV_OUTSIDE_SUBTREE
}

@test "a key that maps users, and a file that becomes private" {
    data_sets
    cvc auth add mapped --map-users 0:100000:1000 --map-groups 0:200000:1000 --as 70000:70000 --file mapped.key
    steadily is_cheap mapped
    file=set/p000/d000001/f0000599
    peek_after_first mapped :/$file
    chmod 600 $file
    cvc refresh :/set
    run -1 peek_after_first mapped :/$file
    has EACCES
    epoch n1/cluster :/set # pages have it again
    run -1 peek_after_first mapped :/$file
    has EACCES
}

@test "a key to a part of an attachment, until its files move out or it is revoked" {
    data_sets /team 644 --mode fs
    cvc auth add part --subtree :/set/team --file part.key
    steadily is_cheap part
    cvc sync pause :/set
    cvc fs mv :/set/team/p000/d000000/f0000598 :/set/file
    for path in beside file; do
        run -1 peek_after_first part :/set/$path
        has CV_OUTSIDE_SUBTREE
    done
    peek_after_first part :/set/team/p000/d000001/f0000301
    cvc fs mv :/set/team/p000/d000001 :/set/away
    run -1 peek_after_first part :/set/away/f0000301
    has CV_OUTSIDE_SUBTREE
    cvc auth revoke part
    run ! peek_after_first part :/set/team/p000/d000000/f0000002
    has CV_KEY_REVOKED
}

# bats test_tags=long
@test "files that only a group may read" {
    data_sets "" 640
    cvc auth add member --as "70000:$(stat -c %g set)" --file member.key
    cvc auth add stranger --as 70000:70000 --file stranger.key
    steadily is_cheap member
    run -1 trespass stranger peek "$worker" "$(inode_of :/other/p000/d000000/f0000000)" "$(inode_of :/set/beside)"
    has EACCES
}

@test "cv top names the option when the rights do not fit into a worker" {
    CV_TEST_BOUNDS=worker_capabilities=1 found 1 --closed
    worker=$(cvc node list | awk '$1 == "worker" { print $2 }')
    mkdir set
    echo data | tee set/a set/b
    cvc mount "file://$PWD/set" :/set
    cvc load -r :/set
    cvc auth add part --subtree :/set --file part.key
    a=$(inode_of :/set/a) b=$(inode_of :/set/b)
    trespass part peek "$worker" "$a" "$b"
    run -1 grep rights_bytes worker.log
    trespass part peek "$worker" "$a" "$b" "$a"
    until_ok 20 eval 'cvc top --once --json events | grep -q worker.rights_bytes'
}
