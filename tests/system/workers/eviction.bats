#!/usr/bin/env bats
# Scratch space that evicts. tests/external/engines/kv.bats compares it with an exact LRU.
# run-bats: 50 s, long
load ../lib
load ../gateway

begin() {
    cluster_start "$@"
    head -c 1M /dev/urandom >value
}

put() { # NAME...
    local name
    for name; do c fs put value ":/kv/$name"; done
}

names() { c fs ls :/kv --json | jq -r '[.[].name] | join(" ")'; }
has_names() { [ "$(names)" = "$1" ]; }
used() { c quota list --json | jq '.[0].bytes_used'; }

@test "the least recently used files go, but no open file and no directory" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    begin --capacity 256MiB
    run -0 c mount --mode scratch --evict 6MiB :/kv
    has "deletes the least recently used"
    mkdir m
    c mount :/kv m
    mkdir m/dir
    put a b c d e
    start holder bash -c 'exec sleep 1000 <m/a'
    until_ok 20 test "/proc/${started[holder]}/fd/0" -ef m/a
    c fs cat :/kv/b >/dev/null
    c fs cat :/kv/e >/dev/null
    put f g
    until_ok 20 has_names "a b dir e f g"
    put h i j k
    until_ok 20 has_names "a dir h i j k"
    [ "$(c trash list --json | jq length)" = 0 ]
}

@test "a mount's fast writer waits at the limit" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    begin --capacity 256MiB
    c mount --mode scratch --evict 16MiB :/kv
    mkdir m
    c mount :/kv m
    mkdir m/new
    for n in $(seq 50); do
        cp value "m/new/$n"
        [ "$(used)" -le $((20 << 20)) ]
    done
    cmp value m/new/50
}

@test "a full worker evicts from scratch space with --evict, and health names the scratch space without it" {
    begin --capacity 64MiB
    c mount --mode scratch --evict 1GiB :/kv
    c mount --mode scratch :/runs
    put $(seq 70)
    head -c 56M /dev/urandom >checkpoint
    c fs put checkpoint :/runs/one
    c fs cat :/runs/one | cmp - checkpoint
    until_ok 20 eval 'c health | grep ":/runs.*--evict"'
    run -1 c fs put checkpoint :/runs/two
    has "o space"
}

@test "a file that is larger than the limit is written, also into a full cache" {
    begin --capacity 64MiB
    mkdir models
    head -c 50M /dev/urandom | split -b 2M - models/
    c mount "file://$PWD/models" :/models
    c load -r :/models
    c mount --mode scratch --evict 16MiB :/kv
    head -c 32M /dev/urandom | c fs put - :/kv/large
}

@test "a file that is larger than the limit goes alone, however slowly it is written" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    begin --capacity 256MiB
    c mount --mode scratch --evict 16MiB :/kv
    mkdir m
    c mount :/kv m
    put a b c d e f
    head -c 20M /dev/urandom | c fs put - :/kv/fast
    until_ok 20 eval '[[ $(names) != *fast* ]]'
    has_names "a b c d e f"
    exec 7>m/slow
    for size in 13 7; do
        dd if=/dev/urandom bs=1M count=$size conv=fsync status=none >&7
        asked=$(master_metric 'curvine_master_op_seconds_count{op="quota_get"}')
        until_ok 20 eval '[ "$(master_metric "curvine_master_op_seconds_count{op=\"quota_get\"}")" -gt $((asked + 2)) ]'
    done
    put g
    has_names "a b c d e f g slow"
    exec 7>&-
    until_ok 20 eval '[[ $(names) != *slow* ]]'
    has_names "a b c d e f g"
}

@test "a lost worker means misses, and no alarm about data" {
    begin --capacity 64MiB --workers 3
    c mount --mode scratch --evict 1GiB :/kv
    put a
    echo inline | c fs put - :/kv/small
    holder=$(find "$CLUSTER" -path '*/files/*' -type f | sed 's|/files/.*||; s|.*/||' | sort -u)
    c node ok-to-stop "$(c node list --json | jq -r '[.[] | select(.role == "worker")] | max_by(.used).address')"
    kill -9 "$(pid_of "$holder")"
    until_ok 60 has_names small
    put later
    c fs cat :/kv/later | cmp - value
    run -3 c health
    has WORKER_DOWN
    lacks DATA_
}

@test "a file whose data is lost is deleted, without an alarm about data" {
    begin --capacity 64MiB
    c mount --mode scratch --evict 1GiB :/kv
    head -c 8M /dev/urandom | c fs put - :/kv/damaged
    c local down
    find "$CLUSTER/worker/files" "$CLUSTER/worker/written" -type f -delete
    cluster_start
    put whole
    run -1 c fs get :/kv/damaged got
    until_ok 30 has_names whole
    run c health
    lacks DATA_
}

@test "only new scratch space may evict" {
    begin --capacity 64MiB
    run -2 c mount "file://$PWD" :/data --evict 1GiB
    has "needs --mode scratch"
    run -2 c mount --mode scratch --evict 10 :/kv
    has "at least 1MiB"
    c mount --mode scratch :/kept
    run -2 c mount update :/kept --param evict=1GiB
    has "written to stay"
    c mount --mode scratch --evict 1GiB :/kv
    c mount update :/kv --param evict=2GiB
    run -0 c mount -o wide
    has evict=2GiB
    has applied
    run -1 c quota remove :/kv
    c umount -y --force :/kv
    c fsck
}
