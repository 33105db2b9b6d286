#!/usr/bin/env bats
# What docs/operating/operations.md says, typed on hosts as it stands there: one host with a cluster becomes three, one of them loses its
# disk, then two do, then all, and a backup is restored. LAB_RELEASE: bookworm (default), trixie. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab

: "${LAB_RELEASE:=bookworm}"

setup_file() { lab_begin node1="$LAB_RELEASE" node2="$LAB_RELEASE" node3="$LAB_RELEASE"; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

status() { lab_run "${1:-node1}" cv raft status --json; }
id_of() { status | jq -re --arg a "$1:8996" '.members[] | select(.address == $a).node'; }

# The Nth block (1) of "HOST# COMMAND" lines of that section, typed where it says; UUID and NODEn are what they are here. Who is asked for
# the cluster's id types it.
type_section() {
    local lines line host command n
    mapfile -t lines < <(awk -v title="## $1" -v which="${2:-1}" '
        /^## / { on = $0 == title; n = 0 }
        /^```/ { inside = !inside; n += inside; next }
        on && inside && n == which' "$LAB_SOURCE/docs/operating/operations.md")
    [ "${#lines[@]}" -gt 0 ] || { echo "no block ${2:-1} under '$1'"; return 1; }
    for line in "${lines[@]}"; do
        host=${line%%#*} command=${line#*# }
        command=${command//UUID/$cluster}
        for n in 1 2 3; do
            [[ $command != *NODE$n* ]] || command=${command//NODE$n/$(cat "$BATS_FILE_TMPDIR/node$n")}
        done
        echo "$host# $command"
        case $command in
        "cv raft status") lab_until 60 lab_run "$host" cv raft status || return 1 ;;
        *) lab_run "$host" bash -euc "$command" <<< "$cluster" || { echo "failed with status $?"; return 1; } ;;
        esac
    done
}

# The indented commands of that section.
indented() {
    awk -v title="## $1" '/^## / { on = $0 == title } on && /^    / { print substr($0, 5) }' "$LAB_SOURCE/docs/operating/operations.md"
}

remember() {
    local host
    for host in "$@"; do id_of "$host" > "$BATS_FILE_TMPDIR/$host"; done
}

setup_cluster_id() { cluster=$(cat "$BATS_FILE_TMPDIR/cluster"); }

@test "a cluster of one host is reached from that host only" {
    for host in node1 node2 node3; do
        lab_packages $host
        lab_sh $host 'apt-get install -qq ./packages/*.deb > apt.log 2>&1 || { cat apt.log; exit 1; }'
    done
    lab_doc 'One host: three commands' 2 > "$BATS_TEST_TMPDIR/commands"
    lab_type node1 "$(cat "$BATS_TEST_TMPDIR/commands")"
    lab_run node1 cv cluster status -o json | jq -r .cluster > "$BATS_FILE_TMPDIR/cluster"
    [ "$(lab_run node1 cv cluster status -o json | jq -c .open_to_everybody)" = '[]' ]
    lab_sh node1 'if ss -ltnH | grep ":89" | grep -v " 127.0.0.1:"; then exit 1; fi'
    run ! lab_run node2 cv --cluster node1:8995 --timeout 2s fs ls :/
    lab_run node1 cv fs mkdir :/made-by-one
}

@test "one host becomes three, whose services come back after a reboot" {
    setup_cluster_id
    for host in node1 node2 node3; do
        lab_sh $host 'printf "cluster:\n  masters: [node1:8995, node2:8995, node3:8995]\n" > /etc/curvine/curvine.yaml; cv config check'
    done
    for host in node2 node3; do
        lab_run node1 cat /etc/curvine/cluster.key | lab_sh $host 'cat > key; install -g curvine -m 640 key /etc/curvine/cluster.key'
    done
    # Without the first step nobody is added, and the step is named.
    run ! lab_run node1 cv --cluster 127.0.0.1:8995 raft add node2:8996
    [[ $output == *"cv cluster init --listen ::"* ]]
    lab_type node1 "$(indented "Grow from one to three")"
    lab_until 30 lab_run node1 cv fs ls :/
    type_section "Grow from one to three"
    remember node1 node2 node3
    lab_run node1 cv cluster status | grep 'closed.*cv-master node2:8995'
    lab_reboot node2
    lab_until 60 lab_run node2 cv cluster status
    lab_run node2 cv fs stat :/made-by-one
}

@test "a host that lost its disk is replaced" {
    setup_cluster_id
    lab_sh node3 'systemctl stop cv-master cv-journal; rm -rf /var/lib/curvine/journal /var/lib/curvine/master'
    type_section "A node is dead"
    remember node3
    [ "$(status | jq .voters)" = 3 ]
}

@test "two disks are lost for good: the third goes on, the others come back as new members" {
    setup_cluster_id
    for host in node2 node3; do lab_sh $host 'systemctl stop cv-master cv-journal'; done
    type_section "Quorum is gone" 1
    lab_run node1 cv fs stat :/made-by-one
    type_section "Quorum is gone" 2
    [ "$(status | jq .voters)" = 3 ]
}

@test "a backup is made, and restored when all disks are lost" {
    lab_type node1 "$(indented "Backup and restore" | grep -v restore | head -n 2)"
    lab_run node1 cv fs mkdir :/made-later
    for host in node1 node2 node3; do lab_sh $host 'systemctl stop "cv-*"; rm -rf /var/lib/curvine/*'; done
    lab_type node1 "$(indented "Backup and restore" | sed -n '/restore/,$p')"
    lab_until 30 lab_run node1 cv fs stat :/made-by-one
    run ! lab_run node1 cv fs stat :/made-later
    lab_sh node1 'head -c 100000 /dev/urandom > file; cv fs put file :/file; cv fs cat :/file | cmp - file'
}
