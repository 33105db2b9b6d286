#!/usr/bin/env bats
# A frozen file system answers reads, and every write to it hangs.
# run-bats: once

load lib

c() { cv --dir "$BATS_TEST_TMPDIR/c" "$@" 3>&-; }
volume() { { c fs df --volumes --json || true; } | jq -r ".[] | select(.tier == \"$1\") | .$2"; }
is() { [ "$(volume "$1" state)" = "$2" ]; }
has_data() { (($(volume SSD used) > 8 << 20)); }

eval "frozen_$(declare -f teardown)"
teardown() {
    ! mountpoint -q "$BATS_TEST_TMPDIR/a" || fsfreeze -u "$BATS_TEST_TMPDIR/a" || true
    c local down --force || true
    frozen_teardown
}

setup_disks() {
    need_power
    power_disk a 1G
    cluster_start
    cv local down --dir c
    sed -i "s|^  dirs:.*|  dirs: [\"[HDD:512MiB]$PWD/c/worker\", \"[SSD:512MiB]$PWD/a/0\"]\n  disk_timeout_ms: 4s\n  fill_rate: 32MiB|" c/curvine.yaml
    cluster_start
    until_ok 20 is SSD serving
}

@test "an idle volume that is frozen leaves service, and returns when it thaws" {
    setup_disks
    fsfreeze -f a
    until_ok 30 is SSD failed
    is HDD serving
    fsfreeze -u a
    until_ok 60 is SSD serving
}

@test "a read ends well when the disk that takes its data freezes" {
    setup_disks
    mkdir bucket
    head -c 200M /dev/urandom >bucket/f
    c mount "file://$PWD/bucket" :/b
    c fs cat :/b/f >got &
    local reader=$!
    until_ok 20 has_data
    fsfreeze -f a
    wait "$reader"
    cmp got bucket/f
    is SSD failed
    is HDD serving
}
