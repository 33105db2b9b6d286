#!/usr/bin/env bats
# The campaign's rounds (campaign/sharing.py) on two and ten mounts. SEED=n gives other histories, FAULTS other faults,
# and ROUNDS=n repeats them.
load ../system/lib
load ../system/wire
load campaign

: "${SEED:=1}" "${FAULTS:=kill-master suspend-mount orphan-mount crash-mount kill-journal kill-worker}"

suffer() { # MOUNTS
    local faults=none i
    echo "SEED=$SEED"
    for ((i = 0; i < ${ROUNDS:-2}; i++)); do faults+=" $FAULTS"; done
    campaign_begin "$SEED-$1-mounts"
    campaign_run python3 campaign.sharing "$1" "$SEED" $faults
}

@test "two mounts keep every acknowledged order through failovers, suspensions and kills" {
    suffer 2
}

@test "ten mounts keep every acknowledged order through failovers, suspensions and kills" {
    suffer 10
}
