#!/usr/bin/env bats
# cv restore of a backup that is older than some repairs.
# run-bats: 35 s
load ../lib
load ../replicas

restore() {
    c local down
    rm -r "$CLUSTER/journal" "$CLUSTER/master"
    c restore b --keep-id
    cluster_start
}

@test "a restore keeps the files whose replicas have all moved, twice, and names the file that was written" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    cluster 4
    make_files
    c fs put -r in :/in
    c fs put in/2097152 :/changed
    first=$(holders :/in/5000)
    c backup b
    c node drain "$(id_of "${first% *}")"
    mkdir "$CLUSTER/m"
    c mount :/ "$CLUSTER/m"
    dd if=in/5000 of="$CLUSTER/m/changed" conv=notrunc,fsync
    c umount "$CLUSTER/m"
    c node drain "$(id_of "${first#* }")"
    c local down
    for n in $first; do find "$(dir_of "$n")" -type f -regex '.*/\(files\|bundles\|written\)/.*' -delete; done
    for _ in 1 2; do
        restore
        until_ok 30 c fsck :/in
        all_is_there
        until_ok 30 eval 'c fsck --quick :/changed | grep DATA_MISSING'
        run ! c --timeout 3s fs cat :/changed
    done
}

@test "a file that the restore has lost is deleted, and degrades nothing from the trash" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    cluster 2
    c mount --mode scratch :/s
    head -c 1M /dev/urandom | c fs put --sync - :/s/f
    c backup b
    mkdir "$CLUSTER/m"
    c mount :/ "$CLUSTER/m"
    dd if=/dev/urandom of="$CLUSTER/m/s/f" count=1 conv=notrunc,fsync
    c umount "$CLUSTER/m"
    restore
    for n in 1 2; do until_ok 30 grep "were asked about in incarnation 2" "$CLUSTER/log/$(name_of $n).log"; done
    kill_worker 2
    cluster_start
    until_ok 30 eval 'c health | grep REPLICAS_MISSING'
    c fs rm :/s/f
    c trash list | grep /s/f
    until_ok 70 c health
}
