#!/usr/bin/env bats
# The routine jobs of docs/operating/operations.md, while fio verifies what it writes. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab
load ansible

setup_file() { ansible_begin node1 node2 node3 w client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

typed() { lab_type node1 "$(lab_doc "$@")"; }
healthy() { lab_until 120 lab_sh node1 'cv health; cv health | grep -qx OK'; }
raised() { lab_until 90 lab_sh node1 'cv health | grep "$1"' "$1"; }

still_works() {
    healthy
    lab_run client systemctl is-active verify
    stored_is_whole
}

@test "a cluster with two replicas and a team" {
    inventory masters=node1,node2,node3 workers=node2,node3,w clients=client
    sed -i 's|"\[SSD.*curvine"|&, "[SSD:2GiB]/srv/disk2/curvine"|' "$SITE/group_vars/all/curvine.yml"
    echo 'curvine_teams: [{name: red, path: /scratch/red, quota: {bytes: 1.5G}}]' >> "$SITE/group_vars/all/curvine.yml"
    play site
    lab_run node1 cv fs du --teams | grep red
    lab_sh client 'mkdir stored; for i in $(seq 20); do head -c 300000 /dev/urandom > stored/$i; done; cv fs put --sync -r stored :/scratch'
    fio_start
}

@test "a host is stopped, and no second one may follow" {
    typed "Stop a host"
    lab_run node3 systemctl stop curvine.target
    run -3 lab_run node1 cv node ok-to-stop node2
    lab_reboot node3
    typed "Stop a host" 2
    still_works
}

@test "backups go to a bucket from whichever master leads" {
    typed "Backups on a schedule" 1 "s|s3://backups|s3://lab|; s|^|AWS_ENDPOINT_URL=$S3_ENDPOINT AWS_REGION=$S3_REGION \
        AWS_ACCESS_KEY_ID=$S3_ACCESS AWS_SECRET_ACCESS_KEY=$S3_SECRET |"
    still_works
}

@test "a master gets another address" {
    id=$(lab_run node1 cv node list --json | jq -r '.[] | select(.address == "node3:8996").node')
    for name in "$(lab_ip node3)" node3; do
        lab_run node1 cv raft set-addr "$id" "$name:8996"
        lab_until 60 lab_run node1 cv raft transfer "$id"
        stored_is_whole
    done
    still_works
}

@test "a client that holds a lock is evicted" {
    lab_sh node2 'mkdir /mnt/other; cv mount :/scratch /mnt/other; systemd-run -q --unit holder flock /mnt/other/lock sleep infinity'
    lab_until 30 lab_sh node1 'cv fs locks :/scratch/lock | grep holds'
    lab_run node1 cv node evict node2:/mnt/other
    lab_run client flock -n /mnt/my-scratch/lock true
    lab_sh node2 'systemctl stop holder; cv umount /mnt/other'
    still_works
}

@test "the playbook maintains a host" {
    play maintain --limit node2 -e '{curvine_command: systemctl restart curvine.target}'
    still_works
}

@test "a disk is replaced" {
    lab_run w mv /srv/disk2 /srv/dead
    raised WORKER_TROUBLE
    play replace_disk -e curvine_disk=w:/srv/disk2/curvine
    still_works
}

@test "a reinstalled worker comes back" {
    lab_destroy w
    raised WORKER_DOWN
    play site
    still_works
    [ "$(nodes worker)" = "node2:8997 node3:8997 w:8997" ]
    fio_stop
}
