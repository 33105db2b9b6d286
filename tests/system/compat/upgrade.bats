#!/usr/bin/env bats
# cv upgrade with workers and mounts that are left behind. Masters that are: masters/acks.bats.
# run-bats: 10 s
load ../lib
load ../masters
load ../shown

upgrade_shows() {
    cvc upgrade status --json | jq -ne "input | debug | $1"
}

@test "finish waits for workers, and status names the hosts of workers and mounts that are left" {
    make_nodes 1
    printf 'worker:\n  dirs: ["[SSD:64MiB]%s"]\n  listen: 127.0.0.1\n  port: 0\n  http_port: 0\n' "$PWD/worker" >>n1/node.yaml
    format_single 1
    cv-worker -c n1/node.yaml format --cluster $CLUSTER
    start j1 cv-journal -c n1/node.yaml -s "cluster.masters=unix:$PWD/nobody" # as one of an earlier release, it never checks in
    start m1 cv-master -c n1/node.yaml -s master.feature_level_max=3
    start worker cv-worker -c n1/node.yaml -s worker.feature_level_max=3
    until_ok 20 upgrade_shows '.hosts_left == ["127.0.0.1"] and (.action | test("the journal at"))'
    stop j1
    start_journal_of 1
    until_ok 20 upgrade_shows '.status == "OK: nothing to finish" and any(.processes[]; .role == "worker")'
    until_ok 20 grep -q 'registered with' worker.log
    upgrade_shows '.feature_level == 13 and .newest == 13'
    grep 'warn.*master.feature_level_max is 3 and counts as 13' m1.log
    grep 'warn.*worker.feature_level_max is 3 and counts as 13' worker.log
    stop m1
    start m1 cv-master -c n1/node.yaml -s master.worker_down_ms=2s
    until_ok 20 upgrade_shows ".status == \"under way\" and .hosts_left == [\"$HOSTNAME\"] and any(.processes[]; .knows == 13)"
    cvc upgrade status >printed
    shown upgrade printed
    run -1 cvc upgrade finish
    has "the worker on $HOSTNAME has an older version"

    stop worker KILL
    until_ok 20 upgrade_shows 'any(.processes[]; .role == "worker" and .state == "does not answer")'
    run -1 cvc upgrade finish
    start worker cv-worker -c n1/node.yaml
    until_ok 20 cvc upgrade finish
    until_ok 20 upgrade_shows ".feature_level == $TOP_LEVEL and .hosts_left == []"

    # To the leader, a mount of an earlier release looks like one that was killed: a session that does not check in.
    [ -z "$(no_fuse)" ] || return 0
    mkdir mnt
    start fuse cv-fuse -c n1/node.yaml :/ "$PWD/mnt"
    until_ok 20 upgrade_shows "any(.processes[]; .name == \"$PWD/mnt\" and .state == \"ok\")"
    signal_mount KILL "${started[fuse]}"
    stop fuse KILL
    fusermount3 -uz mnt || true
    until_ok 20 upgrade_shows ".hosts_left == [\"$HOSTNAME\"] and (.action | test(\"the mount on\"))"
}
