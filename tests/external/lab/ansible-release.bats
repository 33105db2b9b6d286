#!/usr/bin/env bats
# Ansible upgrades a cluster of 0.7, while a job rotates checkpoints. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab
load ansible
load ../../compat/checkpoints

s3_data=$LAB/s3/data
TOP_LEVEL=$(awk '$2 == "META_FEATURE_LEVEL" { print $3 }' "$LAB_SOURCE/meta/format/meta_format.h")

setup_file() { ansible_begin a client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

stored_step() {
    lab_in curl -fsS --noproxy '*' --aws-sigv4 "aws:amz:$S3_REGION:s3" --user "$S3_ACCESS:$S3_SECRET" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$S3_ENDPOINT/run/latest"
}

level() { lab_run a cv cluster status --json | jq .feature_level; }

play_watched() { # as play
    local watcher status=0
    watch_bucket 3>&- &
    watcher=$!
    play "$@" && lab_until 90 has_stored "$(stored_step)" || status=$?
    kill $watcher
    wait $watcher
    [ $status = 0 ]
    lab_run client systemctl is-active job
}

@test "a job writes checkpoints to a cluster of 0.7" {
    pack_release 8fec694b
    inventory masters=a workers=a,client clients=client
    lab_in "$LAB_SOURCE/tests/s3/s3-client" bucket run
    sed -i 's|uri: s3://lab|uri: s3://run\n    mode: fs|; s|, max_staleness: .*|}|' "$SITE/group_vars/all/curvine.yml"
    play site -e "curvine_package_dir=$OLD"
    lab_sh client 'echo "$1; rotate /mnt/data" > job; systemd-run -q --unit job -p KillMode=mixed bash /root/job' \
        "$(declare -f shard rotate)"
    lab_until 60 has_stored 0
}

@test "an upgrade with the defaults keeps the feature level, and the bucket always has a whole checkpoint" {
    released=$(level)
    play_watched upgrade
    [ "$(level)" -eq "$released" ]
    for host in a client; do
        lab_sh $host 'cmp /usr/bin/cv-worker /proc/$(systemctl show -P MainPID cv-worker)/exe'
    done
    run -0 lab_run a cv health
    [[ $released == "$TOP_LEVEL" || $output == *"cv upgrade finish"* ]]
}

@test "the bucket has a whole checkpoint while the upgrade is finished, and then equals the mount" {
    play_watched upgrade --limit a -e curvine_upgrade_finish=true
    [ "$(level)" -eq "$TOP_LEVEL" ]
    lab_sh client 'systemctl stop job; cv sync flush --timeout 120s :/data; ! systemctl is-failed job'
    sums='cd "$1" && find [0-9]* latest -type f -exec md5sum {} + | sort'
    diff <(lab_sh client "$sums" /mnt/data) <(sh -c "$sums" - "$s3_data/run")
    echo "# the job wrote $(stored_step) checkpoints" >&3
}
