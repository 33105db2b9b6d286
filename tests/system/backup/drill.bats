#!/usr/bin/env bats
# Listing backups, and the drills that show whether they can be restored.
# run-bats: 15 s, long
load ../lib
load ../replicas
load ../advice

last_drill() { { c backup --status --json || true; } | jq -e .last_drill; }
sums() { find "$@" -type f -exec cksum {} + | sort; }

@test "the list has backups of the schedule and by hand, the oldest first, and says which are of no use" {
    local_cluster
    mkdir saved
    run -1 c backup --list
    has "backup --every"
    c backup saved/zebra
    c backup --every 1d "$PWD/saved"
    mkdir saved/{notes,torn,curvine-01234567-20200101-000000.000Z}
    echo junk | tee saved/torn/MANIFEST.cv >saved/file
    c backup --list --json >list
    [ "$(jq -r '.[].state' list | xargs)" = "incomplete unreadable complete complete" ]
    [ "$(jq -r '.[2].backup' list)" = "$PWD/saved/zebra" ]
    c local down
    c backup --list "$PWD/saved" --json | cmp - list
    c backup --list saved/zebra --json | jq -e 'length == 1 and .[0].bytes > 0'
}

@test "a drill needs no cluster, changes no backup, and leaves nothing" {
    local_cluster
    make_files
    c fs put -r in :/
    c auth add team --file team.key
    c backup b
    run -1 cv-master -c "$CLUSTER/curvine.yaml" check
    has CV_LOCKED
    c local down
    sums b "$CLUSTER" >before
    mkdir -p tmp/cv-restore.{killed/scratch-of-cv,theirs,living/scratch-of-cv}
    TMPDIR=$PWD/tmp flock tmp/cv-restore.living cv --dir "$CLUSTER" restore --drill b --json | jq -e '.inodes > 2'
    [ "$(echo tmp/*)" = "tmp/cv-restore.living tmp/cv-restore.theirs" ]
    sums b "$CLUSTER" | cmp - before
    run -2 c restore --drill --keep-id b

    mv "$CLUSTER/cluster.key" .
    run -1 c restore --drill b
    has "the key team needs the cluster key"
    mv cluster.key "$CLUSTER"
}

@test "cv-master check finds a damaged row" {
    local_cluster
    make_files
    c fs put -r in :/
    c local down
    cv-master -c "$CLUSTER/curvine.yaml" check | grep 'rows are sound'
    for table in "$CLUSTER"/master/rows/*.sst; do
        cp "$table" whole
        printf 'damage' | dd of="$table" bs=1 seek=8 conv=notrunc
        run -1 cv-master -c "$CLUSTER/curvine.yaml" check
        cp whole "$table"
    done
    [ -e whole ]
}

@test "the leader drills, remembers when, and reports a backup that has rotted" {
    local_cluster
    mkdir saved
    c backup --every 1d "$PWD/saved"
    first=$(answer_of 30 last_drill)
    c health | grep 'last good restore drill: .* ago'
    c local down
    cluster_start
    [ "$(answer_of 30 last_drill)" = "$first" ]

    # The leader finds its tools beside itself. One that fails holds the first drill back until the backup is damaged.
    c local down
    mkdir programs
    cp "$CV_BIN"/cv{,-master,-journal,-worker} programs
    programs/cv --dir "$CLUSTER" local up >exports
    rm programs/cv-journal
    printf '#!/bin/sh\nexit 1\n' >programs/cv-journal
    chmod +x programs/cv-journal
    c backup --every 1d "$PWD/saved" || true
    raised DRILL_FAILED
    run -3 c backup --status
    for table in "$(printf '%s\n' saved/* | tail -1)"/*.sst; do echo rot >>"$table"; done
    until_ok 60 eval 'first_of DRILL_FAILED | grep CV_BAD_CHECKSUM'
    run -1 c restore --drill
    c backup --scheduled
    mend DRILL_FAILED
    healthy
    [ "$(last_drill)" != "$first" ]
}
