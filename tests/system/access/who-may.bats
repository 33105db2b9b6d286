#!/usr/bin/env bats
# The table of who may do what, on the installations of one host with their defaults.
# tests/external/lab/who-may.bats has Ansible, and tests/external/kubernetes/who-may.bats has the chart.
# run-bats: 40 s
load ../lib
load ../s3
load ../hub
load ../new-host
load ../who-may

setup_file() { s3_install; }

run_as() {
    case $1 in
    root) "${@:2}" ;;
    stranger) from_elsewhere "${@:2}" ;;
    *) as_account "$@" ;;
    esac
}

by_hand() {
    cv cluster init --peers 192.0.2.1:8996 --self 192.0.2.1:8996
    start_services
    start_services gateway
    GATEWAY=127.0.0.1:9900 WORKER=127.0.0.1:8997 WORKER_SOCKET=/run/curvine/worker.sock HTTP=$(echo 127.0.0.1:900{1,2,4,6})
    until_ok 30 is_listening 9900
}

local_cluster() {
    local dir=/run/home/cluster
    env -u CURVINE_CONFIG cv local up --dir $dir --gateway --capacity 300MiB >exports
    GATEWAY=127.0.0.1:$(sed -n 's/.*AWS_ENDPOINT_URL=.*:\([0-9]*\).*/\1/p' exports)
    MASTER_PORT=$(sed -n 's/.*listening on [0-9.]*:\([0-9]*\) and .*/\1/p' $dir/log/master.log)
    echo "cluster: {masters: [\"127.0.0.1:$MASTER_PORT\"]}" >"$CURVINE_CONFIG" # other accounts cannot read the cluster's own
    WORKER=127.0.0.1:$(cv node list --json | jq -r '.[] | select(.role == "worker").address | sub(".*:"; "")')
    WORKER_SOCKET=$dir/run/worker.sock HTTP=$(awk '$1 == "http_port:" { print "127.0.0.1:" $2 }' $dir/*.yaml | sort -u)
}

install_and_compare() { # INSTALLATION [SED]
    "$1"
    s3_start data
    { echo salaries; seq 100000; } | s3_put data hr.csv -
    hub_start
    hub_model models/org/m 1 1 >/dev/null
    cv mount --rw s3://data :/data "${s3_params[@]}"
    cv mount hf:// :/hub "${hub_params[@]}"
    cp -a /dev/fuse /run/fuse
    chmod 666 /run/fuse # as distributions have it
    mount --bind /run/fuse /dev/fuse
    PUBLIC_HOST=192.0.2.1 BUCKET_SECRET=$s3_secret
    compare_table "${2:-}"
}

check() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    s3_begin
    s3_bin >/dev/null
    on_new_host install_and_compare "$@"
}

@test "the packages by hand" { check by_hand; }

# bats test_tags=long
@test "cv local up, whose directory the group cannot enter" { check local_cluster '/curvine-users/ s/| [rlws]\+ /| - /g'; }
