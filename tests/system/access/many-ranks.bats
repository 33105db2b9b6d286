#!/usr/bin/env bats
# What a sample costs the leader does not grow with the number of ranks, with the cluster key or with a team's key.
# run-bats: 15 s
load ../lib
load ../masters
load ../keys

files=4000

# The worker checks only two new sessions of a key at the leader, so twenty ranks are a crowd.
data_set() {
    export FILE_BYTES=16 CV_TEST_BOUNDS=worker_new_sessions=2
    master_http=$(free_port) seed=0
    long_leases
    found 1 --closed
    "$CV_TOOLS/cv-epoch" link set $files 2
    chmod -R a+rX set
    cvc mount "file://$PWD/set" :/set --param max_staleness=never
    cvc load -r :/set
    cvc auth add team --subtree :/set --file team.key
}

count() { # OPERATION...
    local op names=()
    for op; do names+=("curvine_master_op_seconds_count{op=\"$op\"}"); done
    metric_at "$master_http" "${names[@]}"
}

counts() {
    echo "$(count lookup walk getattr getxattr layout open catalog_renew) $(count catalog_page) $(count capability) $(count close)"
}

# Sets requests, pages, rights and closes. Each handle ends with a close, and only those reach the apply thread.
epoch() { # KEY RANKS
    local before after
    read -ra before < <(counts)
    RANKS=$2 CURVINE_KEY_FILE=$1.key CURVINE_CONFIG=client.yaml "$CV_TOOLS/cv-epoch" read :/set $files 2 $((++seed)) || exit 1
    read -ra after < <(counts)
    requests=$((after[0] - before[0])) pages=$((after[1] - before[1])) rights=$((after[2] - before[2])) closes=$((after[3] - before[3]))
    echo "$1, $2 ranks: $requests requests, $pages pages, $rights for rights, $closes closes"
}

@test "ranks that fill their tickets ahead need one request for 100 samples, with their rights at the worker" {
    data_set
    for key in n1/cluster team; do
        for ranks in 1 20; do
            TICKETS=ahead epoch $key $ranks
            ((requests <= files / 200 && pages == 0 && closes == 0))
            ((rights <= 40))
        done
    done
}

# Each of a rank's eight threads may look up each directory, and open its first file at the leader.
@test "other readers need one request for a sample and no handle, and only a lone one fetches pages" {
    data_set
    for key in n1/cluster team; do
        epoch $key 1
        ((requests <= files / 4 && pages >= 3 && pages <= 10 && closes == 0 && rights <= 40))
        epoch $key 40
        ((requests <= files + 40 * 8 * 6 && pages == 0 && closes == 0 && rights <= 40))
    done
}
