#!/usr/bin/env bats
# curvine_rdma, with libfabric's provider tcp. tests/external/kernels/rdma has the units with a device.

bats_require_minimum_version 1.5.0
load lab
load ansible

setup_file() { LAB_ALSO="libfabric1 ibverbs-providers" ansible_begin a client; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

writes_by_rdma() {
    lab_sh client 'dd if=/dev/urandom of=/mnt/my-scratch/f bs=1M count=4 conv=fsync' &&
        lab_in curl -s "http://$(lab_address a 9002)/metrics" | grep '^curvine_rpc_rdma_bytes_in_total.* [1-9]'
}

@test "one variable turns RDMA on, and the next run changes nothing" {
    inventory masters=a workers=a clients=client
    printf 'curvine_rdma: tcp\ncurvine_metrics_listen: "::"\n' > "$SITE/group_vars/all/rdma.yml"
    play site
    [ "$(lab_run a systemctl show -P PrivateDevices cv-worker)" = no ]
    lab_until 60 lab_sh client 'cv doctor network | grep "RDMA works"'
    lab_until 60 writes_by_rdma
    play site
    [ "$(changed)" = 0 ]
}
