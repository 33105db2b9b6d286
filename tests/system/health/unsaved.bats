#!/usr/bin/env bats
# What cv says about unsaved data and settings is true: no zero for an unknown figure, and no silence when something stops.
# run-bats: 30 s, long
load ../lib
load ../own-cluster

unsaved() { { c cluster status --json || true; } | jq .unsaved; }
unsaved_is() { unsaved && [ "$(unsaved)" = "$1" ]; }
top_has() { c top --json | jq -ne "[inputs | $1] | any"; }

@test "after a change of leader the unsaved bytes are right, or unknown" {
    up --masters 3 --capacity 256MiB
    head -c 8M /dev/urandom | c fs put - :/f
    until_ok 20 unsaved_is $((8 << 20))
    for _ in 1 2; do
        until_ok 20 c raft transfer
        [[ $(unsaved) =~ ^($((8 << 20))|null)$ ]]
    done
    kill -9 "$(pid_of worker)"
    until_ok 20 c raft transfer
    until_ok 20 eval 'c cluster status | grep "unsaved: unknown; 1 of 1 workers have not reported"'
    unsaved_is null
    [ "$(c node list --json | jq '.[] | select(.role == "worker").dirty')" = null ]
    top_has '.cluster | .term and .dirty_bytes == null'
    [ "$(c fs df --json | jq -c '[.[].only_here]')" = "[null,null]" ]
    up
    until_ok 20 unsaved_is $((8 << 20))
}

@test "paused write-back is a problem once changes wait, and whatever unmounts or stops names them" {
    up --capacity 256MiB
    mkdir store "$CLUSTER/m"
    c mount "file://$PWD/store" :/s --mode fs
    c mount --mode scratch :/sibling
    c sync pause :/s
    c health
    head -c 1M /dev/urandom | c fs put - :/s/f
    until_ok 20 eval 'c health | grep ":/s.* sync resume"'
    run -3 c health
    has UNSAVED_PAUSED
    [ "$(master_metric curvine_master_unsaved_paused)" = 1 ]

    c mount :/sibling "$CLUSTER/m" 3>&-
    run -0 c umount "$CLUSTER/m"
    lacks unsaved
    c mount :/s "$CLUSTER/m" 3>&-
    run -0 cv umount "$CLUSTER/m" # it asks the cluster of the mount
    has "unsaved in :/s: "
    has "(1.00 MiB) that file://$PWD/store lacks; write-back is paused"
    has " sync flush"
    host other
    stop other
    grep "unsaved changes in :/s: .*cv sync flush" other.log
    run -0 c local down
    has "unsaved in :/s: "
    has " sync flush"
    grep "stopping with 1.00 MiB of written data that no bucket has" "$CLUSTER/log/worker.log"

    up
    c sync resume :/s
    c sync flush
    until_ok 20 c health
    run -0 c local down
    lacks unsaved
}

@test "cv config get shows what cv config set has stored for this host" {
    shown() { c config get "$@" --json | jq -r '.[0] | "\(.value) \(.origin)"'; }
    up --capacity 256MiB
    c config set log.level=warn
    [ "$(shown log.level)" = "warn cv config set" ]
    c config set --force --host elsewhere log.level=debug
    [ "$(shown log.level)" = "warn cv config set" ]
    c config set --host "$(hostname)" log.level=error
    [ "$(shown log.level)" = "error cv config set --host" ]
    [ "$(shown log.level --set log.level=info)" = "info --set" ]
}

@test "cv top shows a mount that waits as stalled, and the worst problem first" {
    up --capacity 256MiB
    host m
    dd if=/dev/urandom of="$CLUSTER/m/f" bs=1M count=2 conv=fsync
    until_ok 20 unsaved_is $((2 << 20))
    frozen=$(pid_of worker)
    kill -STOP "$frozen"
    start writer dd if=/dev/urandom of="$CLUSTER/m/f" bs=1M count=2 conv=notrunc,fsync
    until_ok 30 top_has '.mounts[] | .state == "stalled" and .wait_ms >= 5000'
    until_ok 30 top_has '[.events[] | select(.kind == "health").code] == ["DATA_UNREACHABLE", "WORKER_DOWN"]'
    kill -CONT "$frozen"
    until_ok 30 top_has "any(.mounts[]; .mount == \"$CLUSTER/m\" and .state == \"ok\")"
}

@test "the graphs of cv top outlast the leader" {
    up --masters 3 --capacity 256MiB
    head -c 2M /dev/urandom | c fs put - :/f
    start top cv --dir "$CLUSTER" top --batch --ascii
    until_ok 30 eval 'c fs cat :/f >/dev/null; grep "^ read .*#" top.log'
    term=$(c cluster status --json | jq .term)
    until_ok 20 c raft transfer
    under_new_leader() { awk -v old="term $term " '/^cv top/ { new = /term/ && !index($0, old) } new && /^ read /' top.log | grep .; }
    [[ $(answer_of 30 under_new_leader | head -n 1) == " read "*"#"* ]]
}
