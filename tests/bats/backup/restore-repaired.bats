#!/usr/bin/env bats
# cv restore of a backup that is older than some repairs.
# run-bats: 20 s, mounts
load ../lib
load ../replicas

restore() {
    c local down
    rm -r "$CLUSTER/journal" "$CLUSTER/master"
    c restore b --keep-id
    c local up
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
