#!/usr/bin/env bats
# A worker loses its only disk while cv-bytes compares every byte, and the administrator types what cv health says.
# The tests build on each other.

bats_require_minimum_version 1.5.0
load lab

: "${LAB_RELEASE:=bookworm}"
DISK=/var/lib/curvine/worker

setup_file() { lab_begin {main,a,b,c}="$LAB_RELEASE"; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

cv() { lab_run main cv "$@"; }
healthy() { lab_until 120 lab_sh main 'cv health; cv health | grep -qx OK'; }
action_of() { cv health --json | tee /dev/stderr | jq -ner --arg c "$1" 'first(input[] | select(.code == $c)).action'; }
all_is_stored() { lab_sh main 'rm -rf copy; cv fs get -r :/stored copy; diff -r stored copy'; }
rounds() { lab_sh main 'wc -l < rounds'; }

# An empty ext4 for the host a. Its device is released with its last mount.
insert_disk() {
    local image device status=0
    image=$(mktemp -p "$LAB")
    mkfs.ext4 -q "$image" 4G
    device=$(losetup --find --show "$image")
    lab_sh a 'rm -f /dev/own; mknod /dev/own b $2; mount --mkdir /dev/own $1' $DISK "$(stat -c '%Hr %Lr' "$device")" ||
        status=$?
    losetup --detach "$device"
    return $status
}

# EXT4_IOC_SHUTDOWN without a flush: each call fails from now on.
break_disk() {
    lab_run a perl -e 'open my $dir, "<", shift or die $!; (stat $dir)[0] == (stat "/dev/own")[6] or die "another disk";
        ioctl $dir, 0x8004587d, my $how = pack "L", 2 or die $!' $DISK
}

is_past() { [ "$(rounds)" -gt "$1" ] || ! lab_run main systemctl is-active load; }
# A round that begins after now ends well.
load_goes_on() {
    lab_until 120 is_past $(($(rounds) + 1))
    lab_run main systemctl is-active load
}

@test "three workers with one disk each keep two replicas" {
    local host id
    for host in main a b c; do
        lab_packages $host
        lab_type $host "$(lab_doc 'More hosts' 1 "s|^|cd packages; |; s|$(
            [ $host = main ] && echo worker, || echo journal,master,)||")" > /dev/null
        lab_sh $host 'cat > /etc/curvine/curvine.yaml' <<< '{cluster: {masters: ["main:8995"]}, master: {replicas: 2}}'
    done
    id=$(cv cluster init --open --peers main:8996 | awk '$1 == "cluster" { print $2 }')
    lab_type main "$(lab_doc 'More hosts' 5 's| cv-worker||')"
    insert_disk
    for host in a b c; do
        lab_run $host cv cluster init --open --cluster-id "$id"
        lab_type $host "$(lab_doc 'More hosts' 5 's| cv-journal cv-master||')"
    done
    lab_until 60 eval '[ "$(cv node list | grep -c "^worker.* up ")" = 3 ]'
    healthy
    lab_put main /usr/local/bin "$LAB_SOURCE/build/tools/cv-bytes"
    lab_sh main 'systemctl start cv-fuse@mnt-one cv-fuse@mnt-two; mkdir stored; : > rounds
        cv-bytes make stored 40 1000000; cv fs put --sync -r stored :/stored
        systemd-run -q --unit load --working-directory /root sh -ec "$1"' '
        for round in $(seq 10000); do
            mkdir /mnt/one/$round
            cv-bytes -t 5 -j 1 read /mnt/two/stored 40 1000000 &
            cv-bytes -t 5 -j 2 -s $round -e /mnt/two/$round write /mnt/one/$round 8 1000000
            wait $!
            echo >> rounds
        done'
    load_goes_on
}

@test "a disk dies, and its replicas are copied, so that another worker may stop" {
    break_disk
    lab_until 20 action_of WORKER_TROUBLE
    load_goes_on
    lab_until 120 cv node ok-to-stop b
    lab_run b systemctl stop cv-worker
    all_is_stored
    run -3 cv node ok-to-stop c
    lab_run b systemctl start cv-worker
    load_goes_on
}

@test "the disk is replaced as cv health says, and the cluster is healthy again" {
    local advice
    advice=$(action_of WORKER_TROUBLE)
    [[ $advice == "on a:"* ]]
    lab_run a umount --lazy $DISK
    insert_disk
    lab_type a "$(grep -oE '(cv cluster|systemctl) [^,;]*' <<< "$advice")"
    lab_until 120 action_of WORKER_DOWN
    advice=$(action_of WORKER_DOWN)
    lab_type main "${advice##*: }"
    healthy
    load_goes_on
    echo "# cv-bytes compared $(rounds) rounds without an error" >&3
    lab_run main systemctl stop load
    all_is_stored
    lab_until 120 cv fsck
}
