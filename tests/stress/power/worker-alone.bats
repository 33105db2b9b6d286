#!/usr/bin/env bats
# The worker's disk loses its power, while the master and a writing mount of another host go on.
# run-bats: once

load lib

: "${CUTS:=8}" "${SEED:=1}"

c() { cv --dir "$BATS_TEST_TMPDIR/c" "$@" 3>&-; }
wrote_more_than() { [ "$(wc -l <churn.log)" -gt "$1" ]; }

pid_of() { c local status -o json | jq ".[] | select(.daemon == \"cv-$1\").pid"; }

end_daemon() { # SIGNAL PID
    kill "-$1" "$2"
    until_ok 20 gone "$2"
}

move_worker_to_disk() {
    end_daemon TERM "$(pid_of worker)"
    end_daemon TERM "$(pid_of master)"
    power_disk disk 3G
    mv c/worker disk/
    ln -s ../disk/worker c/
    sync -f disk
    sed -i 's/^master:/&\n  block_bytes: 1MiB/' c/curvine.yaml
    c local up
}

# With another boot id, so that it keeps no descriptor of the worker's disk. Only the mount leaves the new namespace.
mount_as_other_host() { # DIR: at DIR/mnt
    echo 11111111-2222-3333-4444-555555555555 >boot_id
    mount --bind --make-private "$1" "$1"
    mount --make-shared "$1"
    unshare --mount --propagation unchanged sh -ec 'mount --make-rprivate /proc; mount --bind boot_id /proc/sys/kernel/random/boot_id
        exec "$@"' - cv --dir "$PWD/c" mount :/ "$PWD/$1/mnt" 3>&-
}

eval "worker_$(declare -f teardown)"
teardown() {
    c local down --force || true
    worker_teardown
}

@test "writers that outlive power cuts of the worker read their bytes or get an error, never zeros" {
    echo "SEED=${SEED:=1}"
    RANDOM=$SEED
    need_power
    [ -c /dev/fuse ] || skip "needs /dev/fuse"
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    mkdir -p far/mnt near
    c local up --capacity 2GiB
    mount_as_other_host far # first: its namespace would keep the disk mounted
    move_worker_to_disk
    c mount :/ "$PWD/near"
    start churn "$CV_ROOT/tests/support/tools/churn-oracle" far/mnt near "$SEED"
    for ((cut = 0; cut < CUTS; cut++)); do
        until_ok 60 wrote_more_than $(($(wc -l <churn.log) + 5 + RANDOM % 10))
        worker=$(pid_of worker)
        kill -STOP "$worker"
        ((cut % 2)) || sync -f disk # the kernel may have written more than the worker knows
        power_cut disk
        end_daemon KILL "$worker"
        power_back disk
        c local up
    done
    kill "${started[churn]}"
    until_ok 300 gone "${started[churn]}"
    stop churn
    grep -E '^(WRONG|FAILED|ok)' churn.log
    [ "$stopped" = 0 ]
}
