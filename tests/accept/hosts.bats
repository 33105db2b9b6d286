#!/usr/bin/env bats
# Two and ten mounts under tests/tools/many-faults, while leaders die and mounts are killed or suspended. SEED=n gives other
# histories, ROUNDS=n repeats the faults.
load ../bats/lib

teardown() {
    [ -n "${CLUSTER:-}" ] || return 0
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 8 m*.log "$CLUSTER"/log/* || true
    cluster_remove
}

suffer() { # MOUNTS
    local why=$(no_fuse) faults=(none) i
    [ -z "$why" ] || skip "$why"
    echo "SEED=${SEED:=1}"
    CLUSTER=$(mktemp -d /tmp/cv-hosts-XXXXXX)
    cluster_start --masters 3 --capacity 2GiB
    cv local down --dir "$CLUSTER" 3>&-
    sed -i 's/^master:$/&\n  session_timeout_ms: 20s/' "$CLUSTER"/*.yaml # a crashed mount keeps its lock that long
    cluster_start
    for ((i = 0; i < ${ROUNDS:-2}; i++)); do faults+=(leader suspend kill crash); done
    "$CV_ROOT/tests/tools/many-faults" "$CLUSTER" "$1" "$SEED" "${faults[@]}" 3>&-
}

@test "two mounts keep every acknowledged order through failovers, suspensions and kills" {
    suffer 2
}

@test "ten mounts keep every acknowledged order through failovers, suspensions and kills" {
    suffer 10
}
