#!/usr/bin/env bats
# Backups on a schedule, and what a restore says and checks.
# run-bats: 30 s, long
load ../lib
load ../replicas
load ../advice
load ../s3

newest() { printf '%s\n' saved/* | tail -1; }

lose_masters() {
    c local down
    rm -r "$CLUSTER"/{master,journal}
}

@test "the leader backs up, thins out, and says when it cannot" {
    local_cluster
    run -2 c backup --every 1h relative
    run -2 c backup --every 5 /x
    run -3 c backup --every 1h --keep 2 "$PWD/saved"
    has "No such file"
    raised BACKUP_OVERDUE
    prefix=curvine-$(c raft status --json | jq -r '.cluster[:8]')
    mkdir -p old/{"$prefix"-2020{01,02,03}{10..28}-{01,02}0000.000Z,curvine-0000000g-20190101-000000.000Z,notes}
    for dir in old/*; do touch "$dir/MANIFEST.cv"; done
    mkdir "old/$prefix-20200329-000000.000Z" # was cut short
    obey BACKUP_OVERDUE "No such file" mv old saved
    healthy
    c health | grep 'last good backup: .* ago'
    [ "$(find saved -name "$prefix-2020*" | sort | sed 's/.*-2020//; s/0000.000Z//' | xargs)" = \
        "0213-01 0220-01 0227-01 0310-01 0312-01 0319-01 0323-01 0324-01 0325-01 0326-01 0327-01 0328-01 0328-02" ]
    rm -r saved/{notes,curvine-0000000g-*}

    c backup --every 1s "$PWD/saved"
    kill_daemon master
    cluster_start
    before=$(c backup --status --json | jq .last_good)
    until_ok 30 eval '[ "$(c backup --status --json | jq .last_good)" != "$before" ]'
    c backup --every never
    run -0 c restore --dry-run saved
    has "the backup is good"
    has "the running cluster has"
}

@test "a restore keeps out a key that was revoked later, and wants the cluster key of its time" {
    local_cluster
    mkdir saved
    for name in fired doubted; do c auth add $name --file $name.key; done
    c auth add kept --file kept.key
    c backup --every 1d "$PWD/saved"
    first=$(newest)
    c auth revoke fired
    until_ok 30 eval 'cv-master describe "$(newest)" | jq -ne "input.keys | length == 2"'
    run -0 c restore -n "$first"
    has "stay out: fired"
    lose_masters

    mv "$CLUSTER/cluster.key" old.key
    c auth init --closed
    run -1 c restore "$first"
    has "the key kept needs the cluster key $(grep -o '^CV.\{6\}' old.key)"
    mv old.key "$CLUSTER/cluster.key"
    run -2 c restore "$first" --revoke typo
    run -1 script -qec "cv --dir $CLUSTER restore $first" /dev/null <<<n
    has "Restore with these keys?"
    [ ! -e "$CLUSTER/master" ]
    run -0 c restore "$first" --revoke doubted --json
    has "leaves it out): kept"
    cluster_start
    CURVINE_KEY_FILE=kept.key c fs ls
    for name in fired doubted; do
        CURVINE_KEY_FILE=$name.key run ! c fs ls
        has CV_KEY_REVOKED
    done
}

@test "backups go into a bucket, and a restore reads them from there" {
    s3_start safe
    params=("${s3_params[@]}")
    local_cluster
    make_files
    c fs put -r in :/
    c backup s3://safe/once "${params[@]}"
    run -1 c backup s3://safe/once "${params[@]}"
    c restore -n s3://safe/once "${params[@]}"
    c backup --every 1d --keep 1 s3://safe/series "${params[@]}"
    for _ in 1 2 3; do c backup --scheduled; done
    [ "$(find s3.data/safe/series -name CURRENT | wc -l)" -le 3 ] # two, unless a day has just begun
    c backup --list --json | jq -e 'length > 0 and all(.state == "complete")'
    c backup --list s3://safe "${params[@]}" --json | jq -e 'map(.backup) == ["s3://safe/once"]'
    c restore --drill s3://safe/once "${params[@]}"
    until_ok 60 eval 'c backup --status --json | jq -e .last_drill'
    run -1 grep -r "$s3_secret" s3.data "$CLUSTER/journal"
    lose_masters
    c restore s3://safe/series "${params[@]}"
    cluster_start
    all_is_there
}

@test "backups between the regular ones do not push those out" {
    local_cluster
    prefix=curvine-$(c raft status --json | jq -r '.cluster[:8]')
    mkdir -p saved/"$prefix"-20200101-{01,02,03,04}0000.000Z saved/"$prefix"-20200101-04{10,20,30,40}00.000Z
    for dir in saved/*; do touch "$dir/MANIFEST.cv"; done
    c backup --every 1h --keep 3 "$PWD/saved"
    [ "$(find saved -name "$prefix-2020*" | sort | sed 's/.*-//; s/00.000Z//' | xargs)" = "0100 0300 0400 0430 0440" ]
}

backups_are() { [ "$(find saved -name MANIFEST.cv | wc -l)" -ge "$1" ]; }

@test "a backup from a clock that was ahead holds off no later one, and is not what gets restored" {
    local_cluster
    mkdir saved
    kill_daemon master
    gcc -D_GNU_SOURCE -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_host.c"
    LD_PRELOAD=$PWD/odd.so ODD_CLOCK=31536000 ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" cluster_start
    c auth add fired --file fired.key
    c backup --every 1d "$PWD/saved"
    future=$(newest)
    [[ $future > saved/curvine-$(c raft status --json | jq -r '.cluster[:8]')-$(date -ud '+300 days' +%Y%m%d) ]]
    kill_and_start master
    until_ok 30 backups_are 2
    c auth revoke fired
    c fs mkdir :/later
    until_ok 30 c backup --scheduled
    [ "$(newest)" = "$future" ]
    lose_masters
    run -0 c restore -n "$future"
    has "stay out: fired"
    c restore saved
    cluster_start
    c fs stat :/later
}

@test "what the leader runs does not outlive a crash of the leader" {
    s3_start safe
    local_cluster
    c backup --every 1s s3://safe/series "${s3_params[@]}"
    kill -STOP "${started[s3]}" # a backup or a drill now hangs
    until_ok 30 eval 'pgrep -P "$(pid_of master)" -x cv >child && sleep 1 && ! gone "$(<child)"'
    kill_daemon master
    run until_ok 2 test ! -e "/proc/$(<child)/exe"
    kill -CONT "${started[s3]}"
    [ "$status" = 0 ]
}
