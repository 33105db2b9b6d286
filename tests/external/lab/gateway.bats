#!/usr/bin/env bats
# A gateway and a Samba share under Ansible, on a host without the cluster key. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab
load ansible

setup_file() { LAB_ALSO="samba samba-vfs-modules smbclient" ansible_begin a client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

state() { lab_run client systemctl show -P "$1" cv-gateway; }
replaced() { [ "$(state MainPID)" != "$1" ] && [ "$(state ActiveState)" = active ]; }
smb() { lab_sh client 'smbclient -U root%pw //127.0.0.1/curvine -c "$1"' "$1"; }

s3() { # PATH [OPTION...]
    lab_in curl -fsS --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 --user "$(cat "$SITE/s3.key")" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:2}" "http://$(lab_address client 9900)$1"
}

@test "one run gives a gateway that serves a scratch directory and an attached bucket" {
    inventory masters=a workers=a clients=client gateways=client
    printf '%s\n' 'curvine_gateway_listen: "[::]:9900"' 'curvine_samba: /mnt/my-scratch' 'curvine_access: closed' \
        >> "$SITE/group_vars/all/curvine.yml"
    play site
    lab_run client test ! -e /etc/curvine/cluster.key
    lab_run a cv auth add users > "$SITE/s3.key"
    seq 1000000 > "$SITE/numbers"
    s3 /scratch/numbers -T "$SITE/numbers"
    s3 /scratch/numbers | cmp - "$SITE/numbers"
    lab_run client cat /mnt/my-scratch/numbers | cmp - "$SITE/numbers"
    s3 /data/docs/operating/install.md | cmp - "$SITE/docs/operating/install.md"
}

@test "Samba shares the mount" {
    lab_sh client 'apt-get install -qq smbclient > apt.log; printf "pw\npw\n" | smbpasswd -s -a root'
    smb 'get numbers copy; put copy from-desktop'
    s3 /scratch/from-desktop | cmp - "$SITE/numbers"
}

@test "the next run changes nothing" {
    pid=$(state MainPID)
    play site
    [ "$(changed)" = 0 ]
    [ "$(state MainPID)" = "$pid" ]
}

@test "the cluster's settings and a reload reach it; killed or rebooted, it comes back" {
    lab_run a cv config set gateway.keys_max=9 | grep 'in effect in 1 of 1'
    lab_run client systemctl reload cv-gateway
    pid=$(state MainPID)
    lab_run client kill -9 "$pid"
    lab_until 30 replaced "$pid"
    lab_reboot client
    lab_until 30 s3 /scratch/numbers -o /dev/null
    lab_until 30 smb 'ls numbers'
    [ "$(state NRestarts)" = 0 ]
}

@test "a purge ends the gateway and the share" {
    play purge -e "curvine_purge=$(lab_run a cv cluster status --json | jq -er .cluster)"
    run -1 lab_run client pgrep -x cv-gateway
    run -1 lab_run client grep -i 'curvine\|my-scratch' /etc/samba/smb.conf
}
