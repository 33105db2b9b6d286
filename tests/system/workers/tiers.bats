#!/usr/bin/env bats
# A worker with memory, SSD and HDD: loads, promotion, scratch that spills and expires, a disk that fails, directories that come and go.
# run-bats: 30 s, long
load ../lib
load ../own-cluster
load ../tiers

@test "cv load --tier puts a file there, and what is read again moves up" {
    tiers_up
    random_files 3M a b
    c mount "file://$PWD/bucket" :/b
    c load --tier HDD :/b/a
    c load :/b/b
    lies_in :/b/a HDD
    lies_in :/b/b SSD
    c load --tier mem :/b/b
    lies_in :/b/b MEM
    for _ in 1 2 3 4; do c fs cat :/b/a | cmp - bucket/a; done
    until_ok 30 lies_in :/b/a MEM # it moves only while no client of this host has it
    [ "$(worker_metric 'curvine_worker_tier_used_bytes{tier="MEM"}')" -ge $((6 << 20)) ]
    [ "$(worker_metric curvine_worker_fill_bytes_total)" = $((6 << 20)) ]
}

@test "a scan of twice the cache stays within the share of its attachment" {
    tiers_up
    random_files 4M hot
    mkdir logs
    truncate -s 6M logs/{1..80} # the file that is being read comes on top of the share, and has to fit
    c mount "file://$PWD/bucket" :/b
    c mount "file://$PWD/logs" :/logs --cache-share 50%
    c load :/b/hot
    for i in {1..80}; do c fs cat :/logs/"$i" | cmp - logs/"$i"; done
    until_ok 30 eval '[ "$(c fs du --cached :/logs --json | jq ".[0].cached")" -le $((112 << 20)) ]'
    [ "$(worker_metric curvine_worker_trimmed_bytes_total)" -gt 0 ]
    [ "$(c fs du --cached :/b/hot --json | jq '.[0].cached')" = $((4 << 20)) ]
    [ "$(used_in HDD)" -gt $((32 << 20)) ]
}

@test "a TTL drops cached data and deletes old scratch files, and such space has no trash" {
    tiers_up
    random_files 1M a
    c mount "file://$PWD/bucket" :/b --ttl 1s
    c mount --mode scratch --tier MEM,SSD --ttl 1d :/long
    c mount --mode scratch --ttl 2d :/short
    c load :/b/a
    for dir in long short; do
        c fs mkdir -p :/$dir/d/e
        c fs put bucket/a :/$dir/d/e/f
    done
    c mount update :/short --ttl 1s
    until_ok 40 eval '[ -z "$(c fs ls -1 :/short)" ]'
    [ "$(c trash list --json | jq length)" = 0 ]
    c fs cat :/long/d/e/f | cmp - bucket/a
    c fs rm :/long/d/e/f
    [ "$(c trash list --json | jq length)" = 0 ]
    until_ok 20 eval '[ "$(worker_metric curvine_worker_expired_bytes_total)" = $((1 << 20)) ]'
    c fs cat :/b/a | cmp - bucket/a
}

@test "a full worker refuses writers when every disk is full, and never readers" {
    tiers_up
    random_files 20M a
    c mount "file://$PWD/bucket" :/b
    host m
    run ! sh -ec "for i in $(echo {1..30}); do dd if=/dev/zero of=$CLUSTER/m/\$i bs=1M count=8 conv=fsync status=none; done"
    has "No space left"
    [ "$(used_in SSD)" -gt $((52 << 20)) ]
    [ "$(used_in HDD)" -gt $((112 << 20)) ]
    [ "$(used_in MEM)" = 0 ]
    cmp "$CLUSTER/m/b/a" bucket/a
}

@test "a disk fails alone, is named, and returns" {
    tiers_up
    random_files 2M a
    c mount "file://$PWD/bucket" :/b
    c load :/b/a
    c fs put --sync bucket/a :/before
    mv "$CLUSTER/worker" "$CLUSTER/unplugged"
    until_ok 20 is SSD failed
    run -3 c fs df --volumes
    until_ok 20 eval 'c health | grep -A3 WORKER_TROUBLE | grep "$CLUSTER/worker"'
    c fs cat :/b/a | cmp - bucket/a
    c fs put --sync bucket/a :/meanwhile
    run ! c fs cat :/before
    mv "$CLUSTER/unplugged" "$CLUSTER/worker"
    kill -HUP "$(pid_of worker)"
    until_ok 20 is SSD serving
    for name in before meanwhile; do c fs cat :/$name | cmp - bucket/a; done
    c fsck
}
