#!/usr/bin/env bats
# cv top, cv stats and cv profile on running clusters: the figures are true, and dead nodes show.
# run-bats: 35 s
load ../lib
load ../screen

setup() {
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    cluster_new
    MNT=$CLUSTER/mnt
}

teardown() {
    screen_down
    end_started
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 5 "$CLUSTER"/log/* ./*.log | cut -c -2000 || true
    fusermount3 -uz "$MNT" 2>/dev/null || true
    cluster_remove
}

now() { c top --json | jq -ne "[inputs | $1] | any"; }
soon() { until_ok 40 now "$1"; }

mount_here() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir "$MNT"
    start fuse cv-fuse -c "$CLUSTER/curvine.yaml" :/ "$MNT"
    until_ok 30 grep -q ': ready$' fuse.log
}

count_is() {
    [ "$(cv profile --total --json "$MNT" | jq ".ops[] | select(.layer == \"$1\" and .name == \"$2\") | .count")" = "$3" ]
}

totals() { cv stats --total --json "$MNT" | jq -ne "input | debug | $1"; }

keep_busy() {
    for file in "$MNT"/data/deep/cold{1..2000}; do
        [ ! -e enough ] || return 0
        dd if="$file" of="$MNT/d1/copy" bs=64K iflag=direct status=none
        sleep 0.2
    done
}

@test "a mount's load shows in every view, in cv stats and in cv profile" {
    mkdir -p store/deep
    truncate -s 4M store/deep/cold0
    truncate -s 64K store/deep/cold{1..2000}
    cluster_start
    c mount "file://$PWD/store" :/data --param prices=get:1,head:1
    mount_here
    mkdir "$MNT"/d{1..7}
    dd if="$MNT/data/deep/cold0" of="$MNT/d1/copy" bs=1M count=4 iflag=direct conv=fsync status=none
    dd if="$MNT/data/deep/cold0" of=/dev/null bs=1M count=4 iflag=direct status=none
    until_ok 20 count_is mount mkdir 7
    until_ok 20 totals '.fetch_bytes_per_s == .write_bytes_per_s and (.read_bytes_per_s / .write_bytes_per_s * 100 | round) == 200'

    start load keep_busy
    soon ".mounts[] | .mount == \"$MNT\" and .pid == ${started[fuse]} and .read_bytes_per_s > 0 and .p99_ns > 0"
    soon '.hot[] | (.path | test("^/data/deep/cold[0-9]+$")) and .fetch_bytes_per_s > 0 and .write_bytes_per_s == 0'
    soon '.hot[] | .path == "/d1/copy" and .write_bytes_per_s > 0 and .fetch_bytes_per_s == 0'
    soon '.workers[] | .fetch_bytes_per_s > 0'
    soon '.buckets[] | .path == "/data" and .get_per_s > 0 and .fetch_bytes_per_s > 0 and (.cost_per_hour / .get_per_s * 10 | round) == 36'
    soon '.cluster.write_bytes_per_s > 0'
    soon '[.ops[].layer] | unique == ["call", "library", "master", "mount", "worker"]'
    until_ok 30 sh -c "cv stats --once -d 0.3s --json $MNT/data | jq -ne 'input.read_bytes_per_s > 0'"
    touch enough
    stop load 0
    cv stats --once -d 0.2s --json "$MNT" | jq -ne 'input.read_bytes_per_s == 0'

    # The mount answers without a cluster.
    cv local down --dir "$CLUSTER" 3>&-
    run -0 cv profile --total "$MNT"
    has "Requests to the master"
    run -0 cv stats -n 2 -d 0.2s "$MNT"
    [ "${#lines[@]}" = 3 ]
    run -4 c top
    has "local up"
    run -1 cv stats "$PWD"
    has "is not in a mount of Curvine"
    run -2 cv profile :/data
    signal_mount STOP "${started[fuse]}"
    until_ok 20 sh -c "! ps -Lo stat= -p $(daemon_of "${started[fuse]}") | grep -v T"
    run ! cv stats --timeout 200ms "$MNT"
    signal_mount CONT "${started[fuse]}"
    has answer
}

lines_with() { [ "$(screen | grep -c "$1")" -ge "$2" ]; }
step_back_to() { screen_has yes "$1" || ! keys '['; }

@test "actions that change the cluster need --rw and a typed yes" {
    mkdir store
    cluster_start
    c mount "file://$PWD/store" ":/it's mine" --mode fs
    c sync pause
    c fs put "$BATS_TEST_FILENAME" ":/it's mine/f"
    soon ".buckets[] | .state == \"paused\" and .pending > 0 and .dirty_bytes == $(stat -c %s "$BATS_TEST_FILENAME")"
    screen_up 80 24 cv --dir "$CLUSTER" top buckets
    shows " paused$"
    keys Enter 3
    shows "start cv top with --rw"
    screen_up 80 24 cv --dir "$CLUSTER" top --rw buckets
    shows " paused$"
    keys Enter
    shows '\[3\] write to it again +cv sync resume'
    keys 3 y Enter
    shows "nothing was changed"
    [ ! -e store/f ]
    keys 3 yes Enter
    shows "exit status 0"
    keys q
    shows '\[3\] save all changes now'
    keys 3 yes Enter
    shows "exit status 0"
    cmp store/f "$BATS_TEST_FILENAME"
}

# bats test_tags=long
@test "a job shows with its progress, and can be cancelled from its page" {
    mkdir store
    truncate -s 10K store/f{1..1000}
    cluster_start
    c mount "file://$PWD/store" :/data
    id=$(c load -r --detach -T 1 --limit 20KiB :/data)
    soon ".jobs[] | .job == \"$id\" and .kind == \"load\" and .files > 0 and .eta_ms > 0 and (.done_percent * 10 | round) == .files"
    screen_up 80 24 cv --dir "$CLUSTER" top --rw jobs
    shows " running$"
    keys Enter 3 yes Enter
    shows "exit status 0"
    keys q
    shows '\[2\] run it again'
    now ".events[].text == \"job $id is cancelled\""
}

# bats test_tags=long
@test "the screen outlives a dead leader, and records what happened" {
    cluster_start --masters 3
    screen_up 120 30 cv --dir "$CLUSTER" top --interval 0.2s masters
    shows "OK  3/3 masters  1/1 workers"

    kill -9 "$(pid_of master)" "$(pid_of master-2)" "$(pid_of master-3)"
    shows "leader lost [0-9ms]+, trying"
    shows " LOST$"
    until_ok 40 step_back_to "3/3 masters.*FROZEN -"
    cluster_start
    keys Space
    shows "OK  3/3 masters.* 0.2s"

    leader=$(c node list -o json | jq -r '[.[] | select(.role == "master").state] | ["master", "master-2", "master-3"][index("leading") // 0]')
    kill -9 "$(pid_of "$leader")"
    shows "DEGRADED  2/3 masters"
    keys e
    shows MASTER_DOWN
    shows "LOST .* master does not answer"
    keys F4 ELECTED Enter
    until_ok 20 lines_with "master leads in term" 3
    keys r
    shows "REC "
    keys r
    shows "the recording has ended"
    cv top --replay cv-top-*.cvtop --batch --json masters | jq -r .state | uniq | xargs | grep 'OK.*DOWN.*OK.*DEGRADED'
}

# bats test_tags=long
@test "a thousand clients have a row each, and dim when they fall silent" {
    [ "$(ulimit -Hn)" -ge 4096 ] || skip "needs 4096 open files"
    cluster_start
    start crowd "$CV_TOOLS/cv-crowd" "unix:$CLUSTER/run/master.sock" 1000
    until_ok 60 grep -q ready crowd.log
    screen_up 80 24 cv --dir "$CLUSTER" top
    shows "^>crowd-1000 .* 0.98G .* ok"
    until_ok 60 now '.cluster.read_bytes_per_s == 500500 * 1048576 and .hot[0].path == "/"'
    kill -STOP "${started[crowd]}"
    shows "crowd-.* - .* (silent|LOST)"
    shows "read .* 0/s"
}

@test "at the least bounds clients share a row; other users see no file names" {
    CV_TEST_BOUNDS=top_nodes=2,top_ops=2,top_hot=4,top_events=2,top_askers=1,top_inbox_bytes=8192 cluster_start
    start crowd "$CV_TOOLS/cv-crowd" "unix:$CLUSTER/run/master.sock" 30
    until_ok 60 now '.cluster.clients >= 30 and ([.mounts, .ops, .hot] | map(length)) == [3, 2, 4] and any(.mounts[]; .name == "(others)")'
    [ "$(id -u)" = 0 ] || return 0
    chmod a+x "$CLUSTER" "$CLUSTER/run"
    install "$CV_BIN/cv" "$CLUSTER/cv"
    install -m 644 /dev/null "$CLUSTER/empty.yaml"
    setpriv --reuid 65534 --regid 65534 --clear-groups "$CLUSTER/cv" -c "$CLUSTER/empty.yaml" --cluster "unix:$CLUSTER/run/master.sock" top --json >seen.json
    jq -e '.hot == [] and .cluster.clients >= 30' seen.json
}

@test "the screen keeps the events of a leader that restarts in its term" {
    cluster_start
    screen_up 120 30 cv --dir "$CLUSTER" top --interval 0.2s events
    shows "master leads in term"
    kill_and_start master
    until_ok 20 lines_with "master leads in term" 2
}

# The master refuses other clients that have known the leader of another cluster. It recognises cv top by the name of its program.
@test "cv top continues with a cluster that is restored under a new id at the same address" {
    mkdir store
    cluster_start
    c backup b
    start top cv --dir "$CLUSTER" --timeout 60s top --batch --json --interval 0.2s
    until_ok 60 grep -q "master leads in term" top.log
    c local down
    rm -r "$CLUSTER"/{journal,master,worker}
    c restore b --json | jq -ne 'input | .cluster != .of_cluster'
    cluster_start
    c mount "file://$PWD/store" :/only-in-the-new-one
    until_ok 20 grep -q /only-in-the-new-one top.log
}
