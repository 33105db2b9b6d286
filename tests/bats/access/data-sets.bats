#!/usr/bin/env bats
# One answer of the leader gives a worker the rights to a whole data set, and to nothing beside it.
# run-bats: 10 s
load ../lib
load ../masters
load ../keys

data_sets() {
    master_http=$(free_port)
    found 1 --closed
    for name in set other; do
        "$CV_TOOLS/cv-epoch" write $name 600 2
        chmod -R a+rX $name
        cvc mount "file://$PWD/$name" :/$name --param max_staleness=1h
        cvc load -r :/$name
        epoch n1/cluster :/$name
    done
    worker=$(cvc node list | awk '$1 == "worker" { print $2 }')
}

epoch() { # KEY TOP
    CURVINE_KEY_FILE=$1.key CURVINE_CONFIG=client.yaml "$CV_TOOLS/cv-epoch" read "$2" 600 2 1
}

questions() {
    metric_at "$master_http" 'curvine_master_op_seconds_count{op="capability"}'
}

# Each of the eight threads may ask before the first answer is there.
is_cheap() { # KEY
    local before spent
    before=$(questions)
    epoch "$1" :/set || exit 1
    spent=$(($(questions) - before))
    echo "$spent questions"
    ((spent > 0 && spent <= 12))
}

peek_after_first() { # KEY :/PATH
    trespass "$1" peek "$worker" "$(inode_of :/set/p000/d000000/f0000000)" "$(inode_of "$2")"
}

@test "a key with a subtree" {
    data_sets
    cvc auth add whole --subtree :/set --file whole.key
    cvc auth add part --subtree :/set/p000/d000000 --file part.key
    until_ok 30 is_cheap whole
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
    until_ok 30 is_cheap mapped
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
