#!/usr/bin/env bats
# Unchanged objects of writable attachments are read without the master, and a change recalls them.
# run-bats: 25 s
load ../lib
load ../own-cluster
load ../restart
load ../catalog

two_hosts() { # FLAG OF cv mount...
    data_set 400 1 1h "$@"
    host a -s fuse.entry_timeout_ms=60s -s fuse.attr_timeout_ms=60s
    host b
    here=$set/p000/d000000 there=$CLUSTER/b/set/p000/d000000 stored=$store/p000/d000000
    warm
}

# Each file lies in another group, and the kernel has its name.
changes_show() {
    stat "$here/f0000070" && echo new >"$there/f0000070"
    [ "$(cat "$here/f0000070")" = new ]
    stat "$here/f0000140" && mv "$there/f0000140" "$there/moved"
    [ ! -e "$here/f0000140" ]
    stat "$here/f0000210" && chmod 600 "$there/f0000210"
    [ "$(stat -c %a "$here/f0000210")" = 600 ]
    printf own >>"$here/f0000280"
    [ "$(stat -c %s "$here/f0000280")" = 16387 ]
    exec 7<"$here/f0000350"
    cat <&7 >/dev/null
    printf more >>"$there/f0000350"
    [ "$(cat <&7)" = more ]
    exec 7<&-
    mv "$there" "$there.moved"
    [ ! -e "$here" ]
}

# Only the store has its content then.
read_after_removal() { # FILE
    c sync flush :/set
    [ ! -e "$stored/$1" ]
    dd iflag=direct bs=1M status=none <&7 | cmp - old
    exec 7<&-
}

large_file() {
    mkdir -p "$CLUSTER/store/p000/d000000"
    head -c 20M /dev/urandom | tee old >"$CLUSTER/store/p000/d000000/large"
}

@test "in mode fs an epoch needs no master, also beside a writer, and each change shows at once" {
    long_leases
    two_hosts --mode fs
    steadily costs 8 requests epoch
    echo line >"$there/log"
    steadily costs 64 opens epoch
    changes_show
}

@test "with --rw an epoch needs no master, and each change shows at once" {
    long_leases
    two_hosts --rw
    steadily costs 8 requests epoch
    changes_show
}

@test "a change shows in an open file after its read-only attachment has become writable" {
    two_hosts
    exec 7<"$here/f0000399"
    cat <&7 >/dev/null
    c mount update --rw :/set
    printf more >>"$there/f0000399"
    [ "$(cat <&7)" = more ]
    exec 7<&-
}

@test "files that were written here join the catalog after their upload" {
    data_set 1 1 1h --mode fs
    host a
    host b
    files=100 set=$set/new
    "$CV_TOOLS/cv-epoch" write "$CLUSTER/b/set/new" $files 1
    c sync flush :/set
    warm
}

@test "a file that was opened without the master outlives its object" {
    large_file
    two_hosts --rw
    c free :/set/p000/d000000/large
    warm
    exec 7<"$here/large"
    rm "$there/large"
    read_after_removal large
}

@test "a file that was opened without the master outlives its object, even if its reader misses the recall" {
    large_file
    two_hosts --mode fs
    c trash keep :/set 0
    c free :/set/p000/d000000/large
    warm
    exec 7<"$here/large"
    signal_mount STOP "${started[a]}"
    rm "$there/large"
    c sync flush :/set
    signal_mount CONT "${started[a]}"
    read_after_removal large
}

@test "a catalog is notified of access times, and the removal of its tree leaves nothing" {
    data_set 300 1 1h --mode fs
    c trash keep :/set 0
    host a -s fuse.mount_options=noatime
    host b
    warm
    file=set/p000/d000000/f0000100
    before=$(stat -c %x "$CLUSTER/a/$file")
    cat "$CLUSTER/b/$file" >/dev/null
    until_ok 30 eval '[ "$(stat -c %x "$CLUSTER/a/$file")" != "$before" ]'
    c fs rm -r :/set/p000
    [ ! -e "$CLUSTER/a/$file" ]
    c sync flush :/set
    [ ! -e "$store/p000" ]
}
