#!/usr/bin/env bats
# A worker on instance storage, under Ansible. Each boot gives it empty disks, and mounts them late. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab
load ansible

setup_file() { ansible_begin a client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

serves_from_its_disks() {
    lab_until 60 lab_sh client 'systemctl status --no-pager cv-worker; for disk in /srv/disk1 /srv/disk2; do
        mountpoint $disk; cv-worker whose --dir $disk/curvine; done'
    lab_until 60 eval '[ "$(nodes worker)" = client:8997 ]'
    lab_until 60 lab_sh a 'cv health; cv health | grep -qx OK'
    lab_until 60 bucket_is_mounted
}

@test "one variable declares the disks temporary" {
    lab_sh client 'for n in 1 2; do echo "disk$n /srv/disk$n tmpfs size=4G,mode=755,nofail,x-systemd.after=basic.target 0 0"; done >> /etc/fstab
        systemctl daemon-reload; systemctl start srv-disk1.mount srv-disk2.mount'
    inventory masters=a workers=client clients=client
    sed -i 's|"\[SSD.*curvine"|&, "[SSD:2GiB]/srv/disk2/curvine"|' "$SITE/group_vars/all/curvine.yml"
    echo 'curvine_worker_temporary: true' >> "$SITE/group_vars/all/curvine.yml"
    play site
    serves_from_its_disks
}

@test "after a reboot a new worker serves, and no alarm stays" {
    lab_reboot client
    serves_from_its_disks
}

@test "after a reboot a new worker serves, even if the masters boot much later" {
    for host in client a; do lab_power_off $host; done
    lab_power_on client nowait
    lab_until 60 eval 'is_up client; lab_run client systemctl is-active basic.target'
    # systemd gives up after ten starts in a minute.
    lab_until 60 lab_sh client '[ "$(journalctl -b -u cv-worker | grep -c "ask the masters")" -gt 10 ]'
    lab_power_on a
    serves_from_its_disks
}
