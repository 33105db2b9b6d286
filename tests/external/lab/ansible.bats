#!/usr/bin/env bats
# The life of a cluster under Ansible: three masters, three workers and a client. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab
load ansible

setup_file() { LAB_NEXT='' ansible_begin a b c w client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

@test "one run gives three masters, three workers and a client with a bucket mounted" {
    inventory masters=a,b,c workers=a,b,w clients=client
    play site -vvv
    [ "$(nodes master)" = "a:8995 b:8995 c:8995" ]
    [ "$(nodes worker)" = "a:8997 b:8997 w:8997" ]
    bucket_is_mounted
    run -1 lab_sh a 'journalctl | grep "$1"' "$S3_SECRET"
    lab_sh client 'mkdir stored; for i in $(seq 40); do head -c 300000 /dev/urandom > stored/$i; done; cv fs put --sync -r stored :/scratch'
}

@test "the cluster is closed: the daemons' hosts share the cluster key, and the client has only a key of its own" {
    [ "$(lab_run client cv cluster status --json | jq -r .access)" = closed ]
    for host in a b c w; do
        [ "$(lab_run $host stat -c '%U:%G %a' /etc/curvine/cluster.key)" = "root:curvine 640" ]
        lab_run $host cat /etc/curvine/cluster.key | cmp - <(lab_run a cat /etc/curvine/cluster.key)
    done
    lab_run client test ! -e /etc/curvine/cluster.key
    lab_run client test -s /etc/curvine/client.key
    run -1 lab_run client cv auth list
    [[ $output == *CV_KEY_TOO_WEAK* ]]
}

@test "the next run changes nothing" {
    play site
    [ "$(changed)" = 0 ]
}

@test "a rolling upgrade under fio --verify: no application error" {
    fio_start
    PACKAGES=$PACKAGES/next
    sed -i "s|^curvine_package_dir: .*|curvine_package_dir: $PACKAGES|" "$SITE/group_vars/all/curvine.yml"
    play upgrade -e curvine_upgrade_finish=true
    fio_stop
    version=$(dpkg-deb --field "$PACKAGES"/curvine-master_*.deb Version)
    [ "$(lab_run client cv node list --json | jq -r '[.[] | select(.role != "journal").version] | unique[]')" = "$version" ]
    for host in a b c; do lab_sh $host 'cmp /usr/bin/cv-journal /proc/$(systemctl show -P MainPID cv-journal)/exe'; done
}

@test "a destroyed master host stops upgrades, and is replaced" {
    id=$(cluster_id)
    lab_destroy c
    run ! play upgrade -e curvine_timeout=1
    [[ $output == *"the cluster is not healthy"*MASTER_DOWN* ]]
    run ! play site --limit a,c
    [[ $output == *"run curvine.cluster.replace_master -e curvine_dead=c"* ]]
    play replace_master -e curvine_dead=c
    [ "$(nodes master)" = "a:8995 b:8995 c:8995" ]
    [ "$(cluster_id)" = "$id" ]
    lab_run a cv raft transfer c
    stored_is_whole
}

@test "a worker is removed under fio --verify, and what only it had stays readable" {
    [ "$(lab_run a cv node drain --dry-run w --json | jq .left)" -gt 0 ]
    fio_start
    play remove_worker -e curvine_remove=w
    fio_stop
    [ "$(nodes worker)" = "a:8997 b:8997" ]
    [ -z "$(lab_run w ls -A /srv/disk1/curvine)" ]
    stored_is_whole
    inventory masters=a,b,c workers=a,b clients=client
}

@test "after a power cut of all hosts everything comes back by itself" {
    lab_blackout
    lab_until 90 lab_run client cv health
    lab_until 90 bucket_is_mounted
    lab_until 90 lab_sh client 'diff -r stored /mnt/my-scratch/stored'
    play site --check
    [ "$(changed)" = 0 ]
}
