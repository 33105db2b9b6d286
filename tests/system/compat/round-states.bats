#!/usr/bin/env bats
# Clusters that 0.4 left in each state of a round are migrated, and drain. tests/compat/makers/make-round-states made them.
# run-bats: 80 s, long, once, disk
load ../lib
load ../s3
load ../../compat/cluster

setup_file() {
    s3_install
}

files() { (cd "$s3_data/data" && find . -name .sgwtmp -prune -o -type f -printf '%P\n' | sort | xargs); }
files_are() { [ "$(files)" = "$1" ]; }

drains() { # STATE NUMBER
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/round-$1.tar.xz"
    "$CV_TOOLS/cv-rows" master/rows $CLUSTER | grep " round_state $2 "
    s3_start data
    cp -a mirrored/{cluster.key,s3.data,s3.meta} .
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 5s/' curvine.yaml # the uploader is gone
    start journal cv-journal --config curvine.yaml
    start master cv-master --config curvine.yaml
    until_ok 30 c sync pause :/data
    c mount update :/data "${s3_params[@]}"
    start worker cv-worker --config curvine.yaml
    until_ok 30 has_worker
    c sync resume :/data
    c sync flush --timeout 120s

    [[ $(files) == *" 2/_SUCCESS 2/shard large latest moved/a moved/sub/b moved/sub/c over" ]]
    [ "$(for key in latest moved/a moved/sub/b moved/sub/c over; do s3_get data $key; done | xargs)" = "2 tree/a tree/sub/b tree/sub/c third" ]
    s3_get data 2/shard | cmp - <(head -c 5M <(yes shard2))
    s3_get data large | cmp - <(head -c 26M <(yes spilled))
    c trash restore :/data/1
    [ "$(c fs cat :/data/1/shard)" = 1/shard ]
    c trash keep :/data 0
    c fs rm -r :/data/1
    c trash purge :/data
    until_ok 60 files_are "2/_SUCCESS 2/shard large latest moved/a moved/sub/b moved/sub/c over"
    c fsck --bucket
}

@test "a cluster that 0.4 left before the cutoff of a round drains" { drains idle 0; }
@test "a cluster that 0.4 left during the cutoff of a round drains" { drains cutting 1; }
@test "a cluster that 0.4 left while a round was sending drains" { drains sending 2; }
@test "a cluster that 0.4 left while a round was ending drains" { drains ending 3; }
