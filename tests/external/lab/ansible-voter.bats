#!/usr/bin/env bats
# Two masters and a journal-only voter under Ansible; --check, changes of the configuration, and the end. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab
load ansible

setup_file() { LAB_NEXT='' ansible_begin a b j client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

members() { lab_run client cv raft status --json | jq -r '[.members[] | "\(.address) \(.kind) \(.vote)"] | sort | join(", ")'; }
master_pid() { lab_run a systemctl show -P MainPID cv-master; }

@test "--check on empty hosts changes nothing, and nobody founds a cluster without seeing all voters" {
    inventory masters=a,b journals=j workers=a,b,j clients=client
    play site --check
    [ "$(changed)" -gt 0 ]
    run ! play site --limit a
    [[ $output == *"cannot tell whether the cluster exists without b, j"* ]]
    lab_run a test ! -e /etc/curvine
}

@test "one run gives two masters, a journal-only voter, three workers and a client; the next changes nothing" {
    play site
    [ "$(members)" = "a:8996 full voter, b:8996 full voter, j:8996 journal-only voter" ]
    [ "$(nodes worker)" = "a:8997 b:8997 j:8997" ]
    bucket_is_mounted
    play site
    [ "$(changed)" = 0 ]
}

@test "a wrong configuration reaches no host; a right one, a bucket's parameter and a new worker do" {
    pid=$(master_pid)
    run ! play site --limit a -e '{"curvine_config": {"master": {"cache_byte": "64MiB"}}}'
    [[ $output == *"did you mean"* ]]
    [ "$(master_pid)" = "$pid" ]
    printf 'curvine_config: {master: {cache_bytes: 64MiB}}\nstaleness: 5m\n' > "$SITE/group_vars/masters.yml"
    printf 'curvine_replicas: 3\ncurvine_rack: "rack-{{ inventory_hostname }}"\n' > "$SITE/group_vars/all/copies.yml"
    inventory masters=a,b journals=j workers=a,b,j,client clients=client
    play site
    [[ $output == *"changed: [a] => (item=/data)"* ]]
    [ "$(master_pid)" != "$pid" ]
    [ "$(nodes worker)" = "a:8997 b:8997 client:8997 j:8997" ]
    lab_run a grep -x '  replicas: 3' /etc/curvine/curvine.yaml
    lab_run client grep -x '  rack: rack-client' /etc/curvine/curvine.yaml
}

@test "a host is lost for good: a host of another name gets its vote, and its worker is removed" {
    lab_power_off j
    lab_until 60 lab_sh client 'cv health | grep WORKER_DOWN'
    inventory masters=a,b journals=client workers=a,b,client clients=client
    play replace_master -e curvine_dead=j
    [ "$(members)" = "a:8996 full voter, b:8996 full voter, client:8996 journal-only voter" ]
    lab_run client cv health
}

@test "an upgrade mounts idle mounts again, and replaces the daemons of busy ones" {
    lab_run client systemd-run --unit busy --working-directory /mnt/my-scratch sleep infinity
    play upgrade --limit client -e "curvine_package_dir=$PACKAGES/next curvine_upgrade_remount=true"
    lab_sh client 'for pid in $(pgrep -x cv-mountd); do cmp /usr/bin/cv-fuse /proc/$pid/exe; done'
    lab_sh client 'cmp /usr/bin/cv-fuse /proc/$(systemctl show -P MainPID cv-fuse@mnt-data)/exe; systemctl stop busy'
    bucket_is_mounted
}

@test "purge wants the cluster's id, then leaves nothing" {
    id=$(cluster_id)
    run ! play purge -e curvine_purge=yes
    [[ $output == *"curvine_purge=$id"* ]]
    play purge -e "curvine_purge=$id"
    for host in a b client; do
        run lab_sh $host 'find /etc /usr /var/lib /srv/disk1/curvine -mindepth 1 -path "*curvine*" -o -name "cv-*"; pgrep -l ^cv-'
        [ -z "$output" ]
    done
}
