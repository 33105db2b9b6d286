#!/usr/bin/env bats
# The power fails while written files move from one volume to another.
# run-bats: once

load lib

: "${CUTS:=6}" "${SEED:=1}"

c() { cv --dir "$BATS_TEST_TMPDIR/c" "$@" 3>&-; }
worker_pid() { c local status -o json | jq '.[] | select(.daemon == "cv-worker").pid'; }
name_dir() { sed -i "s|^  dirs:.*|  dirs: [\"[SSD:512MiB]$PWD/$1\"]|" c/curvine.yaml; }
only_volume_is() { [ "$(c fs df --volumes --json | jq -r '[.[].path] | join(" ")')" = "$PWD/$1" ]; }

eval "volumes_$(declare -f teardown)"
teardown() {
    c local down --force || true
    volumes_teardown
}

@test "synced files are whole after power cuts in the middle of moves" {
    echo "SEED=$SEED"
    RANDOM=$SEED
    need_power
    local disks=(a b) pid from to i
    power_disk a 1G
    power_disk b 1G
    cluster_start
    mkdir in
    for i in {1..40}; do head -c $((i % 2 ? 70000 : 2500000)) /dev/urandom >in/"$i"; done
    c fs put -r --sync in :/in
    name_dir a/0
    kill -HUP "$(worker_pid)"
    until_ok 60 only_volume_is a/0
    for ((i = 1; i <= CUTS; i++)); do
        from=${disks[(i + 1) % 2]} to=${disks[i % 2]} pid=$(worker_pid)
        name_dir "$to/$i"
        kill -HUP "$pid"
        timeout 30 sh -c "until [ -n \"\$(ls '$to/$i/written' 2>/dev/null)\" ]; do sleep 0.005; done"
        sleep "0.$(printf %03d $((RANDOM % 400)))" # the moment of the cut
        kill -STOP "$pid"
        power_cut "$from"
        power_cut "$to"
        kill -KILL "$pid"
        until_ok 20 gone "$pid"
        power_back "$from"
        power_back "$to"
        cluster_start
        rm -rf out
        c fs get -r :/in out
        diff -r in out
        until_ok 60 only_volume_is "$to/$i"
    done
    c fsck
}
