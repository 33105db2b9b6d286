#!/usr/bin/env bats
# cv doctor: what a host lacks, each with what mends it. Each test plants faults and looks for their names.
# run-bats: 20 s, unshare
load ../lib
load ../health

teardown() {
    cluster_stop
    end_started
}

@test "a healthy cluster: each check gives a result, and nothing is to mend" {
    cluster_start --capacity 1GiB
    run -0 answer_of 10 c doctor limits config ports masters versions # one answer that takes 100 ms is a warning
    has "c/curvine.yaml is valid"
    has "master.sock answers in"
    lacks wrong
    run c doctor --json # (the clock and FUSE are this machine's)
    [ "$(jq -r '[.[].check] | unique | length' <<<"$output")" = 12 ]
    finds ok directories "$PWD/c/worker"
    run -2 c doctor nonsense
    has "there is no check 'nonsense'"
}

@test "a cluster that is down, a port that is taken, a directory that is gone, closed or full" {
    cluster_start --capacity 1GiB
    cv local down --dir c 3>&-
    port=$(free_port)
    start other python3 -u -m http.server --bind 127.0.0.1 "$port"
    until_ok 10 eval ': </dev/tcp/127.0.0.1/$port'
    mv c/worker gone
    locks=$(cat c/*/lock)
    chmod 500 c/journal
    run -3 c --set "master.http_port=$port" --set master.disk_reserve_bytes=16TiB doctor --json
    chmod 700 c/journal
    finds wrong masters "nobody listens there"
    finds wrong ports "port $port of cv-master is taken"
    finds wrong directories "c/worker: there is no such directory"
    finds wrong directories "c/journal: its owner may not write there"
    finds wrong directories "in reserve"
    [ "$(jq -r '.[] | select(.check == "masters").action' <<<"$output")" = "cv local up --dir $PWD/c" ]
    run -4 c cluster status
    run c local status
    [ "$(cat c/*/lock)" = "$locks" ] # whoever takes a lock writes its pid there
    mv gone c/worker
}

@test "a daemon that was started with less than it needs, or with another configuration" {
    (ulimit -n 1000 && cluster_start --capacity 1GiB)
    run -3 c --set "worker.http_port=$(free_port)" doctor limits ports --json
    finds warning limits "cv-worker may open 1000 files"
    finds warning ports "cv-worker runs, but does not listen on port"
}

@test "a cluster's only journal needs no port" {
    cluster_start --capacity 1GiB
    run -0 c --set "journal.port=$(free_port)" doctor ports
}

@test "a wrong configuration, one that hangs, programs of another version" {
    mkdir bin
    cp "$CV_BIN/cv" bin/
    printf '#!/bin/sh\necho cv-worker 0.0.1\n' >bin/cv-worker
    printf '#!/bin/sh\nexit 1\n' >bin/cv-fuse
    chmod +x bin/*
    printf 'master:\n  prot: 1\nworker:\n  port: many\n' >bad.yaml
    run -3 bin/cv --config bad.yaml doctor --json config masters versions
    finds wrong config "bad.yaml:2"
    finds wrong config "bad.yaml:4"
    finds warning masters "not checked"
    finds warning versions "cv-worker 0.0.1"
    finds wrong versions "bin/cv-fuse does not run"
    printf '#!/bin/sh\nexec sleep 100\n' >bin/cv-fuse
    run -3 bin/cv --config bad.yaml --timeout 1s doctor --json config versions
    finds wrong config "bad.yaml:2"
    finds wrong versions "no answer within 1000 ms"
}

@test "FUSE that is missing, or not for users" {
    unshare -Urm true || skip "no user namespaces here"
    printf 'fuse:\n  allow_other: true\n' >a.yaml
    : >nothing
    run -3 unshare -Urm sh -c 'for f in /dev/fuse /usr/bin/fusermount3 /etc/fuse.conf; do
        [ ! -e $f ] || mount --bind nothing $f || exit 9; done; cv --config a.yaml doctor fuse --json'
    finds wrong fuse /dev/fuse
    finds warning fuse fusermount3
    finds warning fuse "only root may let other users into a mount"
}

@test "a mount that hangs is not touched" {
    why=$(no_fuse)
    [ -z "$why" ] || skip "$why"
    cluster_start --capacity 1GiB
    mkdir mnt
    start fuse cv-fuse --config c/curvine.yaml :/ mnt
    until_ok 10 mountpoint -q mnt
    signal_mount STOP "${started[fuse]}"
    run -3 c --set "worker.dirs=$PWD/mnt/worker" doctor --json directories limits ports
    signal_mount CONT "${started[fuse]}"
    finds wrong directories "mnt/worker is in a mount of Curvine"
    lacks "no answer"
    stop fuse
}

@test "a data directory that root made for a service" {
    unshare -Urm true || skip "no user namespaces here"
    mkdir -p usr/bin usr/etc/curvine data
    ln "$CV_BIN/cv" "$CV_BIN/cv-worker" usr/bin/ 2>/dev/null || cp "$CV_BIN/cv" "$CV_BIN/cv-worker" usr/bin/
    printf 'worker:\n  dirs: ["[SSD]%s/data"]\n  reserve_bytes: 0\n' "$PWD" >usr/etc/curvine/curvine.yaml
    printf 'root:x:0:0::/:/bin/sh\ncurvine:x:990:990::/:/bin/false\n' >passwd
    run -3 unshare -Urm sh -c 'mount --bind passwd /etc/passwd && usr/bin/cv doctor --json directories'
    finds wrong directories "$PWD/data does not belong to curvine"
    has "chown -R curvine: $PWD/data"
}
