#!/usr/bin/env bats
# Ansible upgrades a cluster of 0.4, whose daemons do not work beside today's. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab
load ansible

RELEASE=44b6f37a

setup_file() { ansible_begin a b c client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

use_collection() { ansible-galaxy collection install --offline --force "$1/ansible" < /dev/null; }
versions() { lab_run a cv node list --json | jq -r '[.[] | select(.role == "master" or .role == "worker").version] | unique[]'; }

@test "the playbooks of 0.4 make a cluster, which gets scratch data and changes that wait for upload" {
    pack_release $RELEASE
    git -C "$LAB_SOURCE" archive $RELEASE ansible | tar -x -C "$SITE"
    use_collection "$SITE"
    inventory masters=a,b,c workers=a,b clients=client
    lab_in "$LAB_SOURCE/tests/s3/s3-client" bucket run
    sed -i 's|uri: s3://lab|uri: s3://run\n    mode: fs|; s|, max_staleness: .*|}|' "$SITE/group_vars/all/curvine.yml"
    play site -e "curvine_package_dir=$OLD"
    [[ $(versions) == 0.4* ]]
    lab_run a cv sync pause :/data
    lab_sh client 'mkdir stored; for i in $(seq 20); do head -c 300000 /dev/urandom > stored/$i; done
        cp -r stored /mnt/my-scratch; cp -r stored /mnt/data; sync /mnt/my-scratch/stored/* /mnt/data/stored/*'
    use_collection "$LAB_SOURCE"
}

@test "an upgrade of only some hosts is refused, and changes nothing" {
    run ! play upgrade --limit a
    [[ $output == *"Run this without --limit"* ]]
    [[ $(lab_run a cv-master --version) == *" 0.4"* ]]
}

@test "an upgrade of all hosts migrates the cluster, and keeps all data" {
    play upgrade -e curvine_upgrade_remount=true
    [ "$(versions)" = "$(dpkg-deb --field "$PACKAGES"/curvine-master_*.deb Version)" ]
    [ "$(lab_run a cv cluster status --json | jq .feature_level)" = 13 ]
    stored_is_whole
    lab_sh client 'diff -r stored /mnt/my-scratch/stored; diff -r stored /mnt/data/stored'
    [ ! -e "$LAB/s3/data/run/stored/1" ]
    lab_run a cv sync resume :/data
    lab_run a cv sync flush --timeout 120s :/data
    sums='cd "$1" && md5sum [0-9]*'
    diff <(lab_sh client "$sums" stored) <(sh -c "$sums" - "$LAB/s3/data/run/stored")
}
