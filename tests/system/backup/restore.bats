#!/usr/bin/env bats
# cv restore after the loss of all masters: workers that survived keep their data, and no bucket is written unasked.
# run-bats: 60 s
load ../lib
load ../own-cluster

lose_masters() {
    c local down
    rm -r "$CLUSTER/journal" "$CLUSTER/master"
    mkdir "$CLUSTER/journal" "$CLUSTER/master"
}

@test "after a failed start, a restore keeps what the worker holds, and never gives younger bytes for a file" {
    up --capacity 256MiB
    for name in old changed younger; do head -c 3M /dev/urandom >$name; done
    c fs put old :/old
    c fs put old :/changed
    c backup b
    host m
    dd if=changed of="$CLUSTER/m/changed" bs=1M conv=notrunc,fsync
    stop m
    c fs put younger :/younger
    lose_masters
    run -2 cv-journal -c "$CLUSTER/curvine.yaml"
    run -2 cv-master -c "$CLUSTER/curvine.yaml"
    c restore b --json | jq -e '.cluster == .of_cluster and .incarnation == 2'
    up
    c fs cat :/old | cmp - old
    run ! c fs stat :/younger
    until_ok 20 eval 'c health | grep "DATA_LOST.*:/changed"'
    run ! c --timeout 5s fs get :/changed got
    c fs put younger :/new
    c fs cat :/new | cmp - younger

    lose_masters # the worker remembers incarnation 2
    run -2 c restore b --incarnation 2
    has "expected 3 to"
    c restore b --json | jq -e '.incarnation == 3'
    up
    c fs cat :/old | cmp - old
}

@test "of the files that are open during the backup, a restore names the overwritten ones and keeps a log" {
    up --capacity 256MiB
    host m
    python3 - "$CLUSTER" <<'EOF'
import os, subprocess, sys
files = {name: os.open(f"{sys.argv[1]}/m/{name}", os.O_RDWR | os.O_CREAT) for name in ("log", "early", "late")}
def write(name, offset, data):
    os.pwrite(files[name], data * 100000, offset)
    os.fsync(files[name])
for name in *files, "early":
    write(name, 0, b"a")
subprocess.run(["cv", "--dir", sys.argv[1], "backup", "b"], check=True)
for name in files:
    write(name, 100000 if name == "log" else 50000, b"b")
EOF
    stop m
    lose_masters
    c restore b
    up
    until_ok 20 eval '[ "$(c fsck --quick | grep -Eo ":/(early|late|log)" | sort -u | xargs)" = ":/early :/late" ]'
    c fs cat :/log | cmp - <(head -c 100000 /dev/zero | tr '\0' a)
}

@test "the id of a cluster that runs is refused; a new id leaves it alone" {
    up --capacity 256MiB
    c backup b
    elsewhere=(--set master.dir="$PWD/m" --set journal.dir="$PWD/j" --set worker.dirs="$PWD/w")
    run -1 c restore --keep-id b "${elsewhere[@]}"
    has "restore under the same id while the master"
    [ ! -e m ]
    c restore b "${elsewhere[@]}" --json | jq -e '.cluster != .of_cluster'
    run -0 cv help backup
    has "contains the keys"
}

@test "after a restore under a new id, write-back waits for cv sync resume" {
    up --capacity 256MiB --gateway
    mkdir store
    c mount "file://$PWD/store" :/s --mode fs
    until_ok 20 eval 'c cluster status | grep "gateways: 1 of 1 healthy"'
    c backup b
    lose_masters
    rm -r "$CLUSTER/worker"
    mv "$CLUSTER/gateway.yaml" .
    run -0 c restore b
    has "cv --dir $CLUSTER node remove NODE"
    has "An old gateway joins if you start it"
    cv-worker -c "$CLUSTER/curvine.yaml" format --cluster "$(awk '$1 == "cluster" { print $2 }' <<<"$output")"
    up
    until_ok 20 eval 'c cluster status | grep "gateways: 0 of 1 healthy"' # it is in its grace period, or down
    [ "$(c sync status --json | jq -r '.[0].state')" = restored ]
    echo hello | c fs put - :/s/f
    until_ok 20 eval 'c sync status --files | grep -F "the end of the pause (cv --dir $CLUSTER sync resume)"'
    c sync resume :/s
    c sync flush
    [ "$(cat store/f)" = hello ]
    mv gateway.yaml "$CLUSTER"
    up --gateway
    until_ok 20 eval 'c cluster status | grep "gateways: 1 of 1 healthy"'
}

# A client of 0.5 would use any worker that is listed, and the old ones may still serve the old cluster.
@test "a new cluster lists no worker of the old one, and nothing advises to start one" {
    up --capacity 256MiB --workers 2
    mkdir store
    head -c 3M /dev/urandom >store/f
    c mount "file://$PWD/store" :/s --mode fs
    c fs put store/f :/s/saved
    c sync flush
    c fs put store/f :/unsaved
    c backup b
    lose_masters
    rm -r "$CLUSTER"/worker{,-2}
    c restore b
    up
    [ "$(c node list --json | jq '[.[] | select(.role == "worker")] | length')" = 2 ]
    c fs cat :/s/saved | cmp - store/f
    host m
    dd of="$CLUSTER/m/s/saved" conv=notrunc,fsync <<<changed
    run -3 c fsck --quick
    has DATA_MISSING
    until_ok 20 eval 'c health | grep DATA_LOST'
    run -3 c health
    lacks WORKER_
    run -3 c why :/unsaved
    lacks "local up"
    run -1 c fs cat :/unsaved
    c fs rm :/unsaved
    c fs put store/f :/unsaved
    c fs cat :/unsaved | cmp - store/f
}

lost() { { c health --json || true; } | jq -r '[.[] | select(.code == "DATA_LOST").subject] | sort | join(" ")'; }
lost_are() { lost && [ "$(lost)" = "$1" ]; }

restore_without_workers() {
    lose_masters
    rm -r "$CLUSTER"/worker*/
    c restore "$@"
}

@test "a new cluster shows unsaved files as lost, before any fsck, until they are mended" {
    up --capacity 256MiB
    mkdir behind through
    head -c 3M /dev/urandom | tee behind/read >behind/changed
    c mount "file://$PWD/behind" :/behind --mode fs
    c mount "file://$PWD/through" :/through --rw
    c mount --mode scratch :/s
    host m
    for name in behind/saved cut deleted emptied rewritten s/trashed; do cp behind/read "$CLUSTER/m/$name"; done
    cmp "$CLUSTER/m/behind/read" behind/changed
    echo small >"$CLUSTER/m/inline"
    touch "$CLUSTER/m/empty"
    truncate -s 3M "$CLUSTER/m/sparse"
    truncate -s 0 "$CLUSTER/m/emptied"
    c fs rm :/s/trashed
    c sync flush --open # the master may hear of a close late
    c sync pause :/behind
    dd of="$CLUSTER/m/behind/changed" conv=notrunc,fsync <<<changed
    cp behind/read "$CLUSTER/m/behind/new"
    cp behind/read "$CLUSTER/m/through/saved" # it keeps its written block for some seconds
    stop m
    c backup b
    restore_without_workers b
    up
    until_ok 20 lost_are ":/behind/changed :/behind/new :/cut :/deleted :/rewritten"
    for dir in behind through; do until_ok 20 eval "c fs cat :/$dir/saved | cmp - behind/read"; done
    run -3 c fsck --quick --json
    [ "$(jq -r '[.findings[] | select(.kind == "DATA_MISSING").path] | sort | join(" ")' <<<"$output")" = "$(lost)" ]
    c fs cat :/behind/{read,saved} :/{inline,empty,sparse,emptied} >/dev/null

    c trash restore :/s/trashed
    host n
    truncate -s 0 "$CLUSTER/n/cut"
    cp behind/read "$CLUSTER/n/rewritten"
    c fs rm :/deleted :/behind/{changed,new}
    until_ok 20 lost_are :/s/trashed
}

@test "a restore keeps the limit on records, and lists files with a name before those in the trash" {
    workers() { c node list --json | jq -r '.[] | select(.role == "worker").node'; }
    formers() { for id in $(<old); do c node remove -n "$id" 2>&1 || true; done | grep -c "is removed already"; }
    up --capacity 256MiB --workers 5
    head -c 8K /dev/urandom >f
    c mount --mode scratch :/s
    for name in trashed{1..8} named{1..9}; do c fs put f ":/s/$name"; done
    c fs rm :/s/trashed{1..8}
    for name in first second; do # the second backup has the records of the first restore
        workers >>old
        c backup $name
        CV_TEST_BOUNDS=meta_records=8 restore_without_workers $name
        up
        until_ok 20 eval '[ "$(master_metric curvine_master_lost_files)" = 8 ]'
        count=$(formers)
        ((count >= 5 && count <= 8))
    done
}

@test "a damaged row does not stop a restore under a new id" {
    up --capacity 256MiB
    head -c 8K /dev/urandom >f
    for name in garbled unsaved; do c fs put f :/$name; done
    inode=$(c fs stat :/garbled --json | jq '[.] | flatten[0].inode')
    id=$(c cluster status --json | jq -r .cluster)
    c local down
    "$CV_TOOLS/cv-damage" "$CLUSTER/master/rows" "$id" <<<"garble $inode"
    up
    c backup b
    restore_without_workers b
    up
    until_ok 20 eval '[ "$(master_metric curvine_master_lost_files)" = 1 ]'
}

# The manual of 0.5 had this step. There, the first removal succeeded and a second one failed.
@test "cv node remove takes each worker of the old cluster once, and never a new worker instead" {
    up --capacity 256MiB --workers 3
    c node list --json | jq '[.[] | select(.role == "worker")]' >old.json
    old() { jq -r ".[$1].$2" old.json; }
    host=$(c fs df --json | jq -r --arg address "$(old 2 address)" '.[] | select(any(.[]; . == $address)).host')
    c backup b
    lose_masters
    rm -r "$CLUSTER"/worker{,-2,-3}
    c restore b
    up
    [ "$(c node remove --dry-run "$(old 0 node)" --json | jq -r .state)" = unchanged ]
    c node remove --force "$(old 0 node)" --json >removed.json
    jq -e --slurpfile old old.json \
        '. == ($old[0][0] | {node, address, state: "removed", moved: 0, left: 0, files_left: 0})' removed.json
    run -1 c node remove --force "$(old 0 node)"
    has "there is no worker"
    run -1 c node remove --force 0123456789abcdef
    run -1 c node remove --force nobody
    run -0 c node remove --force "$(old 1 address)"
    has "is removed already"

    run -2 c node remove --force "$host" # a new worker has this name too
    has "a worker from before the restore"
    run -0 c node remove "$host"
    lacks "$(old 2 node)"
    run -0 c node remove --force "$host"
    has "$(old 2 node)"
    run -1 c node remove --force "$host"
}

@test "the next steps fit the kind of cluster" {
    up --capacity 256MiB
    c backup b
    lose_masters
    run -0 c restore b
    has "cv local up --dir $CLUSTER; cv --dir $CLUSTER fsck --quick"
    has "cv --dir $CLUSTER sync resume"
    lacks "cluster init"
    lose_masters
    cp "$CLUSTER/curvine.yaml" installed.yaml
    run -0 cv --config installed.yaml restore b
    has "cluster init"
}

@test "root restores into directories of the services' user" {
    needs_root "to give directories away"
    up --capacity 256MiB
    c backup b
    lose_masters
    chmod 755 "$CLUSTER"
    chown 65534:65534 "$CLUSTER/journal" "$CLUSTER/master"
    c restore b
    [ -z "$(find "$CLUSTER/journal" "$CLUSTER/master" ! -uid 65534)" ]
}
