#!/usr/bin/env bats
# A team does its job inside its subtree, takes nothing from others, and loses nothing to tidying.
# run-bats: 45 s, long
load ../lib
load ../replicas
load ../advice

team() { CURVINE_KEY_FILE=$PWD/team.key c "$@"; }

@test "a team flushes its part of a shared attachment, and its use is shown" {
    local_cluster
    mkdir store
    head -c 1M /dev/urandom >f
    c mount --mode fs "file://$PWD/store" :/all
    c fs mkdir :/all/{ours,theirs}
    c auth add team --subtree :/all/ours --file team.key
    c auth add whole --subtree :/all --file whole.key
    c sync pause
    team fs put f :/all/ours/f
    c fs put f :/all/theirs/secret
    run team sync status --files
    has ours/f
    lacks theirs
    CURVINE_KEY_FILE=whole.key run -1 c sync resume
    c sync resume
    team sync flush :/all/ours
    team sync errors :/all/ours
    team sync retry :/all/ours
    cmp f store/ours/f
    team fs cat :/all/ours/f | cmp - f
    until_ok 20 eval 'c fs du --teams --json | tee teams /dev/stderr | jq -ne "input[1] | [.bytes, .read, .written | . / 1024 | floor] == [1024, 1024, 1024]"'
    jq -e '.[0].requests > 0 and .[1].keys == "team"' teams

    requests() { c fs du --teams --json | jq --arg keys "$1" '.[] | select(.keys == $keys).requests'; }
    until_ok 20 eval '(($(requests team) > 0))'
    c auth add busy --subtree :/all/theirs
    for n in {1..40}; do echo $n >"small$n"; done
    c fs put small* :/all/theirs
    c sync flush
    until_ok 20 eval '(($(requests busy) >= 40))'
    (($(requests team) < 40))
}

@test "a team leaves jobs for others and undoes its pins, and a new key of its name sees none of its jobs" {
    CV_TEST_BOUNDS=meta_jobs_open=8 local_cluster
    mkdir -p store/{a,b}
    truncate -s 1G store/a/{1..4}
    head -c 1M /dev/zero | tee store/a/small >store/b/f
    c mount "file://$PWD/store" :/data
    c auth add team --role read-only --subtree :/data/a --file team.key
    team pin :/data/a/small
    team unpin :/data/a/small
    for n in 1 2 3; do team load --detach --limit 64KiB :/data/a/$n; done
    run -1 team load --detach --limit 64KiB :/data/a/4
    c copy :/data/b :/copy
    c auth rotate team --file team.key
    [ "$(team jobs list --active --json | jq length)" = 3 ]
    c auth revoke team
    c auth add team --subtree :/data/b --file team.key
    [ "$(team jobs list --json | jq length)" = 0 ]
}

@test "a team's slow jobs hold up nobody else's" {
    CV_TEST_BOUNDS=worker_jobs=2,worker_copy_tasks=4 local_cluster
    mkdir -p store/{a/in,b}
    truncate -s 1G store/a/in/{1..6}
    head -c 1M /dev/urandom >store/b/f
    c fs mkdir :/team
    c mount "file://$PWD/store" :/team/data
    c auth add team --subtree :/team --file team.key
    for n in 1 2 3; do team copy --detach --limit 64KiB :/team/data/a/in :/team/out$n; done
    running() { [ "$(team jobs list --json | jq '[.[] | select(.state == "running")] | length')" = "$1" ]; }
    until_ok 20 running 2
    c copy --timeout 2m :/team/data/b :/copy
    c fs cat :/copy/f | cmp - store/b/f
    until_ok 20 running 2
}

@test "a team pins half of what the others have left, however often it tries" {
    local_cluster
    mkdir -p store/{a/deep,b}
    truncate -s 40M store/{a/deep,b}/{1..3}
    c mount "file://$PWD/store" :/data
    c auth add team --subtree :/data/a --file team.key
    c auth add other --subtree :/data/b --file other.key
    for n in 1 2 3; do
        team pin --detach --limit 64MiB :/data/a/deep/$n
        until_ok 20 eval '! c jobs list | grep waiting'
    done
    until_ok 40 eval '[ "$(c jobs list --json | jq -r "[.[].state] | sort[]" | xargs)" = "done done failed" ]'
    run -1 team pin -r :/data/a
    has "other teams have left"
    CURVINE_KEY_FILE=other.key c pin :/data/b/1
    team unpin -r :/data/a
    team pin :/data/a/deep/3
}

@test "the pins of others do not count as a team's own, also in the middle of a job" {
    local_cluster
    mkdir -p store/{a,b}
    truncate -s 40M store/b/{1,2}
    truncate -s 8M store/a/{10..29}
    c mount "file://$PWD/store" :/data
    c auth add team --subtree :/data/a --file team.key
    c pin -r :/data/b
    run -1 team pin -r :/data/a
    has "other teams have left"
    has "pin: 7 files" # half of 205 MiB less 80. If all pins were its own, 2 would fit
}

@test "a team's key outlasts a prefix that is deleted and written again" {
    local_cluster
    mkdir -p store/sets/train
    echo old >store/sets/train/f
    c mount "file://$PWD/store" :/lake --param max_staleness=0
    c auth add team --subtree :/lake/sets/train --file team.key
    [ "$(team fs cat :/lake/sets/train/f)" = old ]
    rm -r store/sets
    c fs ls :/lake
    run team fs ls -1 :/lake/sets/train
    [ "$output" = "" ]
    c refresh :/lake
    mkdir -p store/sets/train
    echo new >store/sets/train/f
    [ "$(team fs cat :/lake/sets/train/f)" = new ]
}

@test "removed files count while they are open; a TTL keeps quotas, keys, uploads and open files" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    local_cluster
    c mount --mode scratch :/tmp
    c fs mkdir -p :/tmp/{team,limited,plain,.curvine-uploads/1}
    c quota set :/tmp/limited --files 5
    c quota set :/tmp/team --bytes 3MiB
    c auth add team --subtree :/tmp/team --file team.key
    mkdir "$CLUSTER/m"
    run ! c mount :/tmp/plain "$CLUSTER/m" -o key_file=team.key
    c mount :/tmp/team "$CLUSTER/m" -o key_file=team.key
    head -c 2M /dev/urandom >f
    c fs put f :/tmp/team/f
    exec 7<"$CLUSTER/m/f"
    rm "$CLUSTER/m/f"
    run -1 c fs put f :/tmp/team/g
    has EDQUOT
    exec 7<&-
    until_ok 30 c fs put f :/tmp/team/g

    exec 7<"$CLUSTER/m/g"
    c fs touch :/tmp/z-last
    c mount update :/tmp --ttl 1s
    until_ok 30 eval '! c fs stat :/tmp/z-last'
    run -1 c fs stat :/tmp/plain
    c fs stat :/tmp/{team/g,limited,.curvine-uploads/1}
}

@test "the gateway prunes no directory that has a quota or a key" {
    local_cluster --gateway
    eval "$(cat exports)"
    s3() { curl -sf --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H x-amz-content-sha256:UNSIGNED-PAYLOAD -X "$1" "$AWS_ENDPOINT_URL/$2" --data-binary "${3:-}"; }
    s3 PUT teams
    for name in a b c; do s3 PUT teams/$name/f; done
    c quota set :/teams/a --bytes 1MiB
    c auth add team --subtree :/teams/b
    for name in a b c; do s3 DELETE teams/$name/f; done
    [ "$(c fs ls -1 :/teams | xargs)" = "a b" ]
    head -c 8M /dev/zero >large
    for _ in 1 2 3; do # a refused PUT leaves its room free
        run ! s3 PUT teams/a/large @large
        s3 PUT teams/a/f
        s3 DELETE teams/a/f
    done
}

@test "a team reads three times the cache, and its neighbour can still cache and write" {
    local_cluster
    mkdir -p store/{a,b}
    truncate -s 32M store/a/{1..24}
    head -c 32M /dev/urandom >store/b/f
    c mount "file://$PWD/store" :/data
    c auth add team --role read-only --subtree :/data/a --file team.key
    team fs cat :/data/a/{1..24} >/dev/null
    c load -r --check --json :/data/a | jq -ne 'input[0] | .cached > 134217728 and .cached <= 268435456'
    c load :/data/b/f
    c load --check --json :/data/b/f | jq -ne 'input[0] | .cached == 33554432'
    for n in 1 2 3 4; do c fs put --sync store/b/f :/written$n; done
    c fs cat :/written1 | cmp - store/b/f
}

@test "small files wait for the count of a team's pins, and are all pinned" {
    local_cluster
    mkdir -p store/{a,b}
    truncate -s 50M store/b/{1,2}
    truncate -s 100K store/a/{100..399}
    c mount "file://$PWD/store" :/data
    c auth add team --subtree :/data/a --file team.key
    c pin -r :/data/b
    run -0 team pin -r :/data/a # 29 MiB. If all pins were its own, 2 MiB would fit
    has "pin: 300 files"
}
