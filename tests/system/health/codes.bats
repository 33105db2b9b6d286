#!/usr/bin/env bats
# Every health code is provoked with real daemons, and its advice ends it; cv cluster status shows it, and a mute hides it.
# run-bats: 90 s, long
load ../lib
load ../masters
load ../health

found() {
    local n peers=
    make_nodes "$1"
    for n in $(seq "$1"); do peers+=${peers:+,}127.0.0.1:${jport[$n]}/${mport[$n]}; done
    for n in $(seq "$1"); do
        cv-journal format -c "n$n/node.yaml" --cluster $CLUSTER --peers "$peers" --self "127.0.0.1:${jport[$n]}"
        cv-master --config "n$n/node.yaml" format --cluster $CLUSTER
    done >/dev/null
}

# One node, with a small worker that is missed soon.
found_one() {
    found 1
    cat >>n1/node.yaml <<END
  worker_heartbeat_ms: 100ms
  worker_down_ms: 4s
worker:
  dirs: ["[SSD:64MiB]$PWD/n1/worker"]
  reserve_bytes: 1MiB
  listen: 127.0.0.1
  port: $(free_port)
  http_port: 0
END
    cv-worker --config n1/node.yaml format --cluster $CLUSTER
    start_journal_of 1
}

master_with() {
    [ -z "${started[m1]:-}" ] || stop m1
    start m1 cv-master --config n1/node.yaml --set "$1"
}

@test "workers: disks, space, unsaved data, clock and version" {
    found_one
    start_master_of 1
    start w cv-worker --config n1/node.yaml
    own
    mkdir src
    head -c 1M /dev/urandom >src/f
    cvc mount "file://$PWD/src" :/s
    until_ok 20 eval 'cvc fs cat :/s/f >/dev/null'
    healthy
    find n1/worker/files -type f -exec truncate -s 100 {} +
    until_ok 20 cvc fsck --repair -y
    raised DISK_ERRORS "a worker's disk returns damaged data" smartctl
    mend DISK_ERRORS
    healthy
    head -c 56M /dev/zero | tr '\0' x | cvc fs put - :/big
    raised WORKER_NEARLY_FULL "nearly full of unsaved data" "of 64.0 MiB cannot be evicted"
    stop w
    raised WORKER_DOWN "a worker is down" "systemctl start cv-worker"
    raised DATA_UNREACHABLE "unsaved data is on a worker that is down" "the only copy of 5"

    run -3 cvc cluster status
    has "status:   DEGRADED: a worker is down (WORKER_DOWN)"
    has "action:   start it on 127.0.0.1:"
    has "workers:  0 of 1 healthy"
    has "MiB unsaved"
    [ "${#lines[@]}" -lt 24 ]
    run -3 cvc cluster status --unhealthy
    has WORKER_DOWN
    lacks leading
    [ "$(cvc cluster status -x --json | jq -r '.nodes[].role')" = worker ]

    obey DATA_UNREACHABLE "start it" mend WORKER_DOWN
    obey WORKER_NEARLY_FULL "delete files" cvc fs rm :/big
    healthy
    stop w

    master_with master.worker_out_ms=5s
    raised WORKER_OUT "a worker is out" "systemctl start cv-worker"
    master_with master.worker_down_ms=1m
    version=$(cv version --json | jq -r .version)
    LC_ALL=C sed "s/${version//./\\.}\x00/${version//[0-9]/9}\x00/g" "$CV_BIN/cv-worker" >cv-worker
    chmod +x cv-worker
    start w odd_host ODD_CLOCK=1000 ./cv-worker --config n1/node.yaml
    raised VERSIONS_DIFFER "daemons run different versions: $version and 9" "upgrade status"
    raised CLOCK_SKEW "the clocks of two hosts differ" "1000 s ahead of the cluster's time"
    obey VERSIONS_DIFFER "upgrade status" stop w
    start w odd_host ODD_CLOCK=1000 cv-worker --config n1/node.yaml
    obey CLOCK_SKEW "set-ntp true" stop w
    start w cv-worker --config n1/node.yaml
    healthy
    mv n1/worker n1/unmounted
    raised WORKER_TROUBLE "a worker has trouble" "$PWD/n1/worker"
    mv n1/unmounted n1/worker
    mend WORKER_TROUBLE
    healthy
}

@test "one master: an upgrade, a bucket, its disk, its database and its journal" {
    found_one
    master_with master.feature_level_max=13
    own
    mkdir src
    cvc mount "file://$PWD/src" :/s
    cvc fs mkdir :/Qneedlewithoutrepeat
    master_with master.feature_level_max=0
    raised UPGRADE_UNFINISHED "an upgrade is not finished" "upgrade finish"
    until_ok 20 cvc health # a notice
    mend UPGRADE_UNFINISHED
    healthy
    rmdir src
    run -1 cvc fs ls :/s
    raised BUCKET_SILENT "a bucket does not answer: that of :/s" "$PWD/src"
    obey BUCKET_SILENT "$PWD/src" mkdir src
    healthy # although nobody uses the bucket
    master_with master.disk_reserve_bytes=16TiB
    raised DISK_NEARLY_FULL "a disk is nearly full" "make room"
    obey DISK_NEARLY_FULL "make room" master_with master.disk_reserve_bytes=1MiB
    healthy
    stop m1
    LC_ALL=C sed -i 0,/Qneedle/s//Xneedle/ $(grep -l Qneedlewithoutrepeat n1/master/rows/*.sst)
    start_master_of 1
    until_ok 30 eval 'cvc --timeout 1s fs stat :/Qneedlewithoutrepeat; grep "read the metadata database" m1.log'
    raised MASTER_DAMAGED "cannot read all of its database" "help restore"
    stop m1
    stop j1
    start_master_of 1
    raised NO_LEADER "nobody leads" "a majority of the journals"
}

@test "changes that do not reach their bucket" {
    found_one
    start_master_of 1
    own
    mkdir src
    cvc mount "file://$PWD/src" :/s --mode fs --param max_dirty_age=1s
    echo ours | cvc fs put - :/s/f
    raised UNSAVED_OLD "changes have waited too long for their bucket: :/s" cv
    echo theirs >src/f
    obey UNSAVED_OLD "sync status" run cvc sync status
    start w cv-worker --config n1/node.yaml
    raised UNSAVED_BLOCKED "changes cannot be saved to their bucket: :/s" cv
    obey UNSAVED_BLOCKED "sync errors" run -3 cvc sync errors
    has "rename or remove your file"
    cvc fs mv :/s/f :/s/mine
    healthy
}

@test "a damaged master is replaced, and one that was removed comes back" {
    found 3
    for n in 1 2 3; do start_node $n; done
    own
    cvc fs mkdir :/{P{1..500},Qneedlewithoutrepeat,R{1..500}} # away from the rows that a start reads
    until_ok 30 raft transfer "127.0.0.1:${jport[3]}"
    cvc fs stat :/Qneedlewithoutrepeat
    stop m3
    LC_ALL=C sed -i 0,/Qneedle/s//Xneedle/ $(grep -l Qneedlewithoutrepeat n3/master/rows/*.sst)
    mend MASTER_DOWN 3
    until_ok 30 eval 'raft transfer --timeout 3s "127.0.0.1:${jport[3]}"; cvc fs stat :/Qneedlewithoutrepeat; grep "read the metadata database" m3.log'
    raised MASTER_DAMAGED "" "raft replace"
    mend MASTER_DAMAGED 3
    healthy
    cvc fs stat :/Qneedlewithoutrepeat

    for code in "mend MASTER_DOWN" "mend MASTER_NOT_MEMBER" "mend TWO_VOTERS"; do
        raft remove --force "$(id_of 3)"
        kill_node 3
        rm -r n3/journal n3/master
        raised MASTER_DOWN "" "is no member"
        [[ $code == *DOWN ]] || { join 3 && start_node 3; }
        $code 3
        healthy
    done
}

hang_disk() {
    rm -f slow
    healthy && truncate -s 1M slow && cvc fs mkdir ":/$EPOCHREALTIME-"{1..30}
}

# A journal whose disk hangs cannot store a new term, so after an election it counts as down. Then it has to fall behind again.
hung_node_has() { # CODE PROBLEM ACTION
    CV_TEST_BOUNDS=health_lag=10 has_code "$@" && return
    if grep -q JOURNAL_DOWN health.json; then hang_disk; fi
    return 1
}

@test "three masters: lag, a clock, members that go; a mute holds for all and outlasts its leader" {
    found 3
    start_node 1
    start_node 2
    own
    raised MASTER_DOWN "a master is down" "systemctl start cv-master"
    raised JOURNAL_DOWN "a journal is down" "systemctl start cv-journal"
    run -0 cvc health mute master_down JOURNAL_DOWN --for 2h
    until_ok 20 cvc raft transfer "127.0.0.1:${jport[$((3 - $(answer_of 20 leads)))]}"
    until_ok 20 eval 'cvc cluster status >said'
    grep "status:   OK" said
    grep "muted:    a master is down (MASTER_DOWN), for 1h5" said
    cvc health mute JOURNAL_DOWN --for 300ms
    until_ok 20 eval '[ "$(cvc health mute --json | jq -r ".[].code")" = MASTER_DOWN ]'
    run -0 cvc health unmute
    has "nothing is muted"

    start m3 odd_host ODD_CLOCK=1000 cv-master --config n3/node.yaml
    raised MASTER_NO_JOURNAL "a master has no journal" "systemctl start cv-journal"
    raised CLOCK_SKEW "127.0.0.1:${mport[3]}" "s ahead of the cluster's time"
    stop m3
    start j3 odd_host ODD_DISK="$PWD/slow" cv-journal --config n3/node.yaml --set journal.election_ms=60s
    start_master_of 3
    hang_disk
    until_ok 30 hung_node_has JOURNAL_BEHIND "a voter lags behind the leader" "127.0.0.1:${jport[3]} lacks"
    advice_for JOURNAL_BEHIND | grep "by itself"
    CV_TEST_BOUNDS=health_lag=10 raised MASTER_BEHIND "a master applies more slowly" "catches up by itself"
    CV_TEST_BOUNDS=health_lag=10 obey MASTER_BEHIND "by itself" rm slow
    CV_TEST_BOUNDS=health_lag=10 healthy

    kill_node 3
    rm -r n3/journal n3/master
    join 3
    start_node 3
    raised JOURNAL_NOT_VOTING "a journal does not vote" "raft status"
    raised MASTER_NOT_MEMBER "a master's journal is no member" "raft add"
    obey JOURNAL_NOT_VOTING "raft status" run -3 raft status
    type_advice 3 "cv $(grep -om1 'raft replace .*' <<<"$output")"
    healthy
    raft remove --force "$(id_of 3)"
    raised TWO_VOTERS "the loss of either stops all changes" "raft add"
}

@test "a learner that does not catch up is reported, however few entries it lacks" {
    make_nodes 2
    format_single 1
    start_node 1
    own
    join 2
    start j2 odd_host ODD_DISK="$PWD/slow" cv-journal --config n2/node.yaml --set journal.election_ms=60s
    start_master_of 2
    until_ok 30 raft add "127.0.0.1:${jport[2]}" --clients "127.0.0.1:${mport[2]}" --learner
    raft wait-caught-up
    hang_disk
    obey JOURNAL_BEHIND "the learner 127.0.0.1:${jport[2]} lacks" rm slow
    healthy
}

@test "the leader reports a journal-only voter whose disk hangs" {
    local n peers=
    make_nodes 3
    for n in 1 2 3; do peers+=${peers:+,}127.0.0.1:${jport[$n]}/${mport[$n]}; done
    sed -i "s/, *\"\?127.0.0.1:${mport[3]}\"\?//" n?/node.yaml
    for n in 1 2 3; do
        cv-journal format -c "n$n/node.yaml" --cluster $CLUSTER --peers "$peers" --self "127.0.0.1:${jport[$n]}" \
            --journal-only "127.0.0.1:${jport[3]}"
        [ $n = 3 ] || { cv-master --config "n$n/node.yaml" format --cluster $CLUSTER && start_node $n; }
    done >/dev/null
    start j3 odd_host ODD_DISK="$PWD/slow" cv-journal --config n3/node.yaml --set journal.election_ms=60s
    own
    hang_disk
    raised JOURNAL_DISK_SLOW "" "the disk of 127.0.0.1:${jport[3]}"
    obey JOURNAL_DISK_SLOW "dmesg" rm slow
    healthy
}

@test "a mute needs a code and a time" {
    make_nodes 1
    run -2 cvc health mute NO_SUCH
    has "there is no code"
    run -2 cvc health mute NO_LEADER
    has "cannot be muted"
    for time in 60 0s 400d soon; do
        run -2 cvc health mute WORKER_DOWN --for $time
        has "such as 30m"
    done
}

@test "each code has a test that provokes it and follows its advice" {
    for code in $(cv health explain --json | jq -r '.[].code'); do
        grep -lE "(mend|obey|advice_for) $code| (fine|fails)  +([A-Z_]+\|)?$code" "$CV_ROOT"/tests/system/{*/*.bats,sick-hosts.bash}
    done
}
