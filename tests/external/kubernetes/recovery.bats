#!/usr/bin/env bats
# New disks and lost masters on three nodes, typed from docs/operating/kubernetes.md. Each block has only one replica.

bats_require_minimum_version 1.5.0
load cluster
load nodes

OLD=/var/lib/curvine-kubernetes NEW=/var/lib/new-disk

move_cache() { type_doc 'Moving the cache to another disk' "$1" "s|OLD|$OLD|; s|NEW|$NEW|; s|20GiB|2GiB|g; ${2:-}"; }
recover() { type_doc 'Lost masters' "$1" "s|BUCKET|backups|; s|FILE|$BATS_FILE_TMPDIR/params|; ${2:-}"; }
only_new_disks() { cv fs df --volumes --json | jq -ne --arg new /tiers$NEW '[input[].path] == [$new, $new, $new]'; }
raft() { cv raft status --json | jq -r '"\(.voters) voters of incarnation \(.incarnation)"'; }

lose_masters() { # ORDINAL...
    local n
    for n in "$@"; do disk "$BATS_TEST_NUMBER-$n"; done
    k delete pvc "${@/#/data-curvine-master-}" --wait=false
    k delete pod "${@/#/curvine-master-}"
    until_ok says 'Lost masters' k logs "curvine-master-$1" -c prepare
}

has_recovered() { # INCARNATION
    until_ok prints "3 voters of incarnation $1" raft
    until_ok all_ready
    until_ok cv fsck --quick
    cv sync resume
    until_ok settled
    all_files_are_right
    in_new_pod "cp f1 after-$1; sync after-$1"
}

@test "the chart installs" {
    install_on_three_nodes
}

@test "the diagnostics know where they run" {
    cd "$BATS_TEST_TMPDIR"
    # The nodes have this machine's clock, which may not be synchronised.
    cv doctor --json | jq -ne 'input | map(select(.state != "ok" and .check != "clock")) | debug | . == []'
    cv --timeout 60s support /tmp/all.tar.gz --json | jq -ne 'input | debug | .missing == 0'
    k cp "$(pod_of controller):/tmp/all.tar.gz" all.tar.gz
    says curvine-master-2 tar -xzOf all.tar.gz --wildcards '*logs/master.log'
    says '^curvine_worker_' tar -xzOf all.tar.gz --wildcards '*metrics/worker.txt'
    run ! cv node drain nobody
    says '^worker ' bash -c "$(grep -o 'kubectl[^;]*node list' <<< "$output")"
}

@test "the cache moves to new disks, and no step may be left out" {
    says 'would leave written data behind' move_cache 2
    says 'would keep none of its disks' move_cache 1 1,3d
    move_cache 1
    until_ok only_new_disks
    move_cache 2
    until_ok settled
    all_files_are_right
    cv fsck
}

@test "the volumes of all masters are deleted, and a backup is restored to three masters" {
    serve_buckets backups
    printf '%s\n' endpoint=$ENDPOINT access_key=lab secret_key=lab-secret > "$BATS_FILE_TMPDIR/params"
    recover 1
    cv restore --drill
    says 'the cluster has a leader' recover 2
    lose_masters 0 1 2
    recover 3
    has_recovered 2
    cv fsck
}

@test "two volumes are deleted, and the cluster grows back from the third" {
    lose_masters 1 2
    recover 2 s/incarnation=2/incarnation=3/
    has_recovered 3
    in_new_pod 'cmp f1 after-2'
}

@test "a container with a subPath recovers from the supervisor's end" {
    in_new_pod 'mkdir part; echo whole > part/file'
    RESTART=Always MOUNT='subPath: part' COMMAND='bash, -c, "while cat /data/file; do sleep 1; done"' pod part shared
    until_ok ready part
    k delete pod -l app.kubernetes.io/component=supervisor \
        --field-selector "spec.nodeName=$(kubectl get pod part -o jsonpath='{.spec.nodeName}')"
    until_ok says '^[1-9]' kubectl get pod part -o jsonpath='{.status.containerStatuses[0].restartCount}'
    until_ok prints whole inside part 'cat /data/file'
}
