#!/usr/bin/env bats
# Four workers with two replicas, each in a network namespace with a disk and a boot of its own. fio overwrites and verifies through a
# mount while a worker fails. The longest pauses are printed.
# run-bats: once

load lib

: "${SEED:=1}" "${FIO_SECONDS:=8}"
CLUSTER=0f8fad5b-d9cb-469f-a165-70867728950e

inside() { exec nsenter --net="/proc/${started[net-$1]}/ns/net" "${@:2}"; }
on() { (inside "$@"); }
c() { on hub cv -c "$PWD/curvine.yaml" "$@" 3>&-; }
has_own_network() { [ "$(readlink "/proc/${started[net-$1]}/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }

make_network() {
    local n
    for n in hub 1 2 3 4; do
        start "net-$n" unshare --net sleep infinity
        until_ok 10 has_own_network "$n"
        on "$n" ip link set lo up
    done
    on hub sh -ec 'ip link add switch type bridge; ip address add 192.0.2.100/24 dev switch; ip link set switch up'
    for n in 1 2 3 4; do
        on hub ip link add "port$n" type veth peer name eth0 netns "${started[net-$n]}"
        on hub ip link set "port$n" master switch up
        on "$n" sh -ec "ip address add 192.0.2.$n/24 dev eth0; ip link set eth0 up"
    done
}

# The disk is mounted for the worker alone, and comes back as the device has it.
worker() { # NUMBER ARGUMENT...
    inside "$1" unshare --mount --propagation private sh -ec 'mount -o loop "disk$1.img" "disk$1"
        mount --bind "boot$1" /proc/sys/kernel/random/boot_id; shift; exec cv-worker "$@"' - "$1" -c curvine.yaml \
        -s "worker.dirs=[SSD:512MiB]$PWD/disk$1/w" -s "worker.advertise=192.0.2.$1" -s "worker.host=host$1" \
        -s "worker.socket=$PWD/disk$1/w.sock" "${@:2}"
}

disk_is_free() { [ -z "$(losetup -j "disk$1.img")" ]; }
start_worker() {
    until_ok 20 disk_is_free "$1"
    start "worker$1" worker "$1"
}

are_all_up() { c health && c node list --json | jq -ne '[input[] | select(.role == "worker" and .state == "up")] | length == 4'; }
is_whole() { are_all_up && c scrub status --json | jq -ne 'input.repair == "idle"'; }

make_cluster() {
    local n
    mkdir run mnt
    printf '%s\n' cluster: '  masters: ["192.0.2.100:8995"]' "  run_dir: $PWD/run" journal: "  dir: $PWD/journal" '  http_port: 0' \
        master: "  dir: $PWD/master" '  http_port: 0' '  block_bytes: 4MiB' '  replicas: 2' \
        worker: '  http_port: 0' '  reserve_bytes: 1MiB' >curvine.yaml
    cv-journal format -c curvine.yaml --cluster $CLUSTER --single --self 192.0.2.100:8996
    cv-master -c curvine.yaml format --cluster $CLUSTER
    start journal inside hub cv-journal -c curvine.yaml
    start master inside hub cv-master -c curvine.yaml
    for n in 1 2 3 4; do
        truncate -s 1G "disk$n.img"
        mkfs.ext4 -q "disk$n.img"
        mkdir "disk$n"
        cat /proc/sys/kernel/random/uuid >"boot$n"
        (worker "$n" format --cluster $CLUSTER) >"id$n"
        start_worker "$n"
    done
    until_ok 30 is_whole
    start fuse inside hub cv-fuse -c curvine.yaml :/ "$PWD/mnt"
    until_ok 20 mountpoint mnt
}

# Nothing reaches the disk any more, and each access fails.
shut_disk_down() {
    python3 -c 'import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587d, struct.pack("I", 2))' "/proc/${started[worker$1]}/root$PWD/disk$1"
}

break_worker() { # NUMBER HOW
    case $2 in
    kill) stop "worker$1" KILL ;;
    partition) on hub ip link set "port$1" nomaster ;;
    disk) shut_disk_down "$1" ;;
    power)
        on hub ip link set "port$1" nomaster
        shut_disk_down "$1"
        stop "worker$1" KILL
        ;;
    esac
}

mend_worker() { # NUMBER HOW
    [ "$2" != disk ] || stop "worker$1" KILL
    [[ $2 != power && $2 != disk ]] || cat /proc/sys/kernel/random/uuid >"boot$1"
    on hub ip link set "port$1" master switch
    [ "$2" = partition ] || start_worker "$1"
}

a_holder() { grep -l "$(c fs blocks :/data --json | jq -r 'map(select(.state != "stale"))[0].worker')" id? | cut -c3; }
is_overwritten() { [ "$(stat -c %y mnt/data)" != "$1" ]; }

fio_through() { # HOW
    local victim before
    victim=$(a_holder) before=$(stat -c %y mnt/data)
    start fio fio --directory=mnt --direct=1 --bs=64k --size=32m --time_based --runtime="$FIO_SECONDS" --randseed="$SEED" \
        --output-format=json --output=fio.json --verify=crc32c --verify_fatal=1 --verify_state_save=0 --rate_iops=400 \
        --name=data --filename=data --rw=randwrite --verify_backlog=32 --fsync=64 \
        --name=still --filename=still --rw=randread --verify=0
    until_ok 20 is_overwritten "$before"
    break_worker "$victim" "$1"
    until_ok 120 eval '! alive fio'
    stop fio
    [ "$stopped" = 0 ]
    jq -r --arg how "$1" '"# \($how): longest read \([.jobs[].read.clat_ns.max] | max / 1e6 | floor) ms, write " +
        "\(.jobs[0].write.clat_ns.max / 1e6 | floor) ms, fsync \(.jobs[0].sync.lat_ns.max / 1e6 | floor) ms"' fio.json >&3
    c fs cat :/data >expected
    mend_worker "$victim" "$1"
    until_ok 120 is_whole
    c fs cat :/data | cmp - expected
}

first_version() { c fs blocks :/data --json | jq '.[0].version'; }
is_copied() { [ "$(first_version)" != "$1" ] && c health; }

# The writer has not synced when a host loses its power, and syncs only after the repair.
sync_after_repair() {
    local victim version
    exec 7<>mnt/data
    dd if=still bs=1M count=6 status=none >&7
    victim=$(a_holder) version=$(first_version)
    break_worker "$victim" power 7>&-
    dd if=still bs=1M count=6 status=none >&7
    mend_worker "$victim" power 7>&-
    until_ok 20 is_copied "$version"
    until_ok 20 are_all_up
    sync mnt/data
    exec 7>&-
    until_ok 20 is_whole
    for at in 0 6; do dd if=still of=expected bs=1M count=6 seek=$at conv=notrunc status=none; done
}

@test "fio verifies through kill -9, a power cut, a partition and a failing disk; then any worker may go" {
    need_power
    [ -c /dev/fuse ] || skip "needs /dev/fuse"
    command -v fio >/dev/null || skip "needs fio"
    make_network
    make_cluster
    head -c 32M /dev/urandom | tee still mnt/still >mnt/data
    sync mnt/still mnt/data
    for how in ${FAULTS:-kill power partition disk}; do fio_through "$how"; done
    sync_after_repair
    c fsck
    for n in 1 2 3 4; do
        stop "worker$n" KILL
        c fs cat :/data | cmp - expected
        c fs cat :/still | cmp - still
        start_worker "$n"
        until_ok 60 is_whole
    done
}
