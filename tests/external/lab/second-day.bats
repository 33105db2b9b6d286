#!/usr/bin/env bats
# The routine jobs of docs/operating/operations.md, while fio verifies what it writes. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab
load ansible

setup_file() { ansible_begin node1 node2 node3 w client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

typed() {
    local lines
    lines=$(lab_doc "$@")
    lab_type node1 "$lines"
}

# Type the command that begins with WORDS in the table of routine jobs.
routine() { # WORDS SED
    local line
    line=$(sed -n '/^## Routine jobs/,/^## /p' "$LAB_SOURCE/docs/operating/operations.md" | grep -om1 "$1[^\`]*")
    lab_type node1 "$(sed "$2" <<< "$line")"
}

healthy() { lab_until 120 lab_sh node1 'cv health; cv health | grep -qx OK'; }
raised() { lab_until 90 lab_sh node1 'cv health | grep "$1"' "$1"; }

still_works() {
    healthy
    lab_run client systemctl is-active verify
    stored_is_whole
}

@test "a cluster with two replicas, certificates and a team" {
    inventory masters=node1,node2,node3 workers=node2,node3,w clients=client
    sed -i 's|"\[SSD.*curvine"|&, "[SSD:2GiB]/srv/disk2/curvine"|' "$SITE/group_vars/all/curvine.yml"
    mkdir "$SITE/host_vars"
    echo 'curvine_master_dir: /srv/names/master' > "$SITE/host_vars/node3.yml"
    echo 'curvine_worker_dirs: ["[MEM:128MiB]/dev/shm/curvine", "[SSD:2GiB]/srv/disk1/curvine"]' > "$SITE/host_vars/w.yml"
    echo 'curvine_teams: [{name: red, path: /scratch/red, quota: {bytes: 1.5G}}]' >> "$SITE/group_vars/all/curvine.yml"
    sed -i 's|^curvine_mounts: \[|&{path: /mnt/red, source: /scratch/red, team: red}, |' "$SITE/group_vars/all/curvine.yml"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$SITE/key" -out "$SITE/cert" -subj /CN=lab -days 900 \
        -addext subjectAltName=DNS:node1,DNS:node2,DNS:node3,DNS:w,DNS:renamed
    echo "{curvine_access: tls, curvine_certificates: {ca: $SITE/cert, cert: $SITE/cert, key: $SITE/key}}" > "$SITE/group_vars/all/tls.yml"
    play site
    lab_sh client 'grep tls_ca /etc/curvine/curvine.yaml; df -h /mnt/red | grep 1.5G; head -c 1M /dev/urandom > /mnt/red/f'
    lab_until 60 eval "lab_run node1 cv fs du --teams --json | jq -ne 'input[0].written > 0'"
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

@test "a client that holds a lock is evicted" {
    lab_sh node2 'mkdir /mnt/other; cv mount :/scratch /mnt/other; systemd-run -q --unit holder flock /mnt/other/lock sleep infinity'
    lab_until 30 lab_sh node1 'cv fs locks :/scratch/lock | grep holds'
    routine "cv node evict" "s|HOST:MOUNT_POINT|node2:/mnt/other|"
    lab_run client flock -n /mnt/my-scratch/lock true
    lab_sh node2 'systemctl stop holder; cv umount /mnt/other'
    still_works
}

@test "the playbook maintains a host" {
    play maintain --limit node2 -e '{curvine_command: systemctl restart curvine.target}'
    still_works
}

new_disk() { # HOST MOUNT_POINT
    lab_sh "$1" 'mkdir /srv/new; mount --bind /srv/new "$1"' "$2"
    raised WORKER_TROUBLE
}

@test "one of two disks is replaced by hand" {
    new_disk node2 /srv/disk2
    lab_sh node2 'sed -i.both /disk2/d /etc/curvine/curvine.yaml; systemctl reload cv-worker'
    lab_until 60 lab_sh node2 'journalctl -u cv-worker | grep "is given up"'
    lab_sh node2 'install -d -o curvine /srv/disk2/curvine; cd /etc/curvine; mv curvine.yaml.both curvine.yaml; systemctl reload cv-worker'
    lab_until 60 lab_run node2 cv-worker whose --dir /srv/disk2/curvine
    still_works
    lab_until 120 lab_run node1 cv fsck --quick
}

@test "the playbook replaces the only disk beside a MEM tier" {
    new_disk w /srv/disk1
    play replace_disk -e curvine_disk=w:/srv/disk1/curvine --limit node1,w
    still_works
    lab_until 120 lab_run node1 cv fsck --quick
}

@test "a reinstalled worker comes back" {
    lab_destroy w
    raised WORKER_DOWN
    play site --limit node1,w
    still_works
    [ "$(nodes worker)" = "node2:8997 node3:8997 w:8997" ]
}

@test "all masters are lost: the backup is restored, and the cluster grows back" {
    typed "Backup and restore"
    lab_run client systemctl is-active verify
    for host in node1 node2 node3; do
        lab_sh $host 'systemctl stop cv-master cv-journal; rm -rf /srv/names/master/* /var/lib/curvine/master/* /var/lib/curvine/journal/*'
    done
    typed "Backup and restore" 2 '/if this host has one/d'
    lab_sh client 'systemctl stop verify; systemctl reset-failed'
    lab_until 120 lab_sh client 'rm -f /mnt/my-scratch/load.*; touch /mnt/my-scratch/restored'
    lab_until 120 stored_is_whole
    fio_start
    play site --limit masters
    still_works
    [ "$(nodes master)" = "node1:8995 node2:8995 node3:8995" ]
}

# The commands that cv health gives for another host.
type_there() { # CODE HOST
    lab_type "$2" "$(lab_run node1 cv health --json | jq -r --arg code "$1" '.[] | select(.code == $code).action' | sed 's/.* there: //; s/; /\n/g')"
}

@test "a host with a master and a worker is renamed, and its disks move" {
    id=$(lab_run node1 cv node list --json | jq -r '.[] | select(.address == "node3:8996").node')
    for host in $(lab_hosts); do lab_run "$host" sed -i s/node3/renamed/ /etc/{hosts,hostname,curvine/curvine.yaml}; done
    lab_sh node3 'systemctl stop cv-worker; for disk in /srv/disk?; do mv $disk $disk.old; cp -a $disk.old $disk; done'
    lab_reboot node3
    routine "cv raft set-addr" "s/NODE/$id/; s/NEW/renamed/"
    raised "WORKER_CLONED.*adopt"
    type_there WORKER_CLONED node3
    lab_until 60 lab_run node1 cv raft transfer "$id"
    still_works
}

@test "a clone of a worker is refused, and gets its own id" {
    lab_run node2 systemctl stop cv-worker
    lab_run node2 tar -cS /srv/disk{1,2} /etc/systemd/system/cv-worker.service.d | lab_run node1 tar -xC /
    lab_run node2 systemctl start cv-worker
    lab_packages node1
    lab_sh node1 'apt-get install ./packages/curvine-worker_*.deb; systemctl daemon-reload; systemctl start --no-block cv-worker'
    raised "WORKER_CLONED.*rejoin"
    lab_until 30 lab_sh node1 'journalctl -u cv-worker | grep CV_WORKER_CLONED'
    type_there WORKER_CLONED node1
    lab_until 60 eval '[ "$(nodes worker)" = "node1:8997 node2:8997 renamed:8997 w:8997" ]'
    still_works
    fio_stop
}
