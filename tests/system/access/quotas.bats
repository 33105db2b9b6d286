#!/usr/bin/env bats
# Quotas through real mounts and cv. tests/unit/meta/test_meta_quota.c has the counting.
# run-bats: 35 s
load ../lib
load ../own-cluster

MIB=1048576
quota() { c quota get "$1" --json | jq -e ".$2"; }
uses() { [ "$(quota "$1" "$2_used")" = "$3" ]; }

@test "the write that does not fit gets EDQUOT, nothing that was acknowledged is lost, and df shows the quota" {
    up
    host a
    c fs mkdir -p :/vol/sub
    c quota set :/vol --bytes 10MiB --files 100 --json |
        jq -e ". == {path: \":/vol\", bytes_limit: $((10 * MIB)), bytes_used: 0, files_limit: 100, files_used: 1, state: \"ok\"}"
    head -c 12M /dev/urandom >data
    local at=$CLUSTER/a/vol/sub
    run -1 dd if=data of="$at/f" bs=64K
    has "error writing"
    has "Disk quota exceeded"
    cmp "$at/f" <(head -c 10M data)
    uses :/vol bytes $((10 * MIB))
    [ "$(stat -f -c '%S %b %a %c %d' "$at")" = "4096 2560 0 100 98" ]
    [ "$(stat -f -c %b "$CLUSTER/a")" != 2560 ]
    dd if=data of="$at/f" bs=1M count=2 skip=5 conv=notrunc # overwriting needs no room
    for command in "truncate -s 11M $at/f" "fallocate -l 11M $at/f" "fallocate -n -o 10M -l 1M $at/f" "mkdir $at/d"; do
        run -1 $command
        has "Disk quota exceeded"
    done
    run -1 c fs put data :/vol/g
    has "quota list"
    exec {log}>>"$at/f"
    run ! eval "echo more >&$log"
    c quota set :/vol --bytes 11MiB
    echo more >&$log
    exec {log}>&-
    rm "$at/f"
    until_ok 20 uses :/vol bytes 0
    c log audit --changes | grep 'quota_set.*path=/vol.*bytes=11534336'
}

@test "a bind mount of a directory below a quota shows it" {
    needs_root "it mounts"
    up
    host a
    c fs mkdir -p :/vol/sub
    c quota set :/vol --bytes 1GiB
    mkdir bound
    [ "$(unshare -m sh -c "mount --bind $CLUSTER/a/vol/sub bound && df -B1 --output=size bound | tail -1" | xargs)" = $((1024 * MIB)) ]
}

@test "own directories keep to limits of files and of bytes" {
    up
    host a
    c fs mkdir :/files :/bytes
    c quota set :/files --files 300
    c quota set :/bytes --bytes 4MiB
    local n before
    before=$(master_metric curvine_master_committed_index)
    mkdir "$CLUSTER"/a/{files,bytes}/own
    for n in $(seq 100); do : >"$CLUSTER/a/files/own/$n"; done
    sync "$CLUSTER/a/files/own"
    [ $(($(master_metric curvine_master_committed_index) - before)) -lt 100 ] # so they were answered early
    run -1 touch "$CLUSTER"/a/files/own/{101..400}
    has "own/300': Disk quota exceeded"
    uses :/files files 300
    head -c 100K /dev/urandom >data
    for n in $(seq 50); do cp data "$CLUSTER/a/bytes/own/$n" || break; done
    [ "$n" = 41 ]
    sync "$CLUSTER/a/bytes/own"
    [ "$(quota :/bytes bytes_used)" -le $((4 * MIB)) ]
    c quota check
}

# bats test_tags=long
@test "each further writer adds at most a sixteenth, and one write" {
    up
    host a
    host b
    c fs mkdir :/vol
    c quota set :/vol --bytes 64MiB
    local name writers=()
    for name in {a,b}/vol/{1,2}; do
        dd if=/dev/zero of="$CLUSTER/$name${name::1}" bs=128K 2>"${name//\//}.err" &
        writers+=($!)
    done
    for name in "${writers[@]}"; do wait "$name" || true; done
    [ "$(cat ./*.err | grep -c 'error writing.*Disk quota exceeded')" = 4 ]
    run ! grep closing ./*.err
    echo "used: $(quota :/vol bytes_used)"
    [ "$(quota :/vol bytes_used)" -ge $((63 * MIB)) ]
    [ "$(quota :/vol bytes_used)" -le $((64 * MIB + 4 * (4 * MIB + 128 * 1024))) ]
    c quota check
}

# bats test_tags=long
@test "a quota on a tree that exists survives a change of leader, follows renames, and gives du its sums" {
    CV_TEST_BOUNDS=meta_quota_page=2 up --masters 3
    mkdir -p tree/{a,b}/{c,d}
    for n in $(seq 20); do seq "${n}00" | tee tree/{a,b}/{c,d}/"$n" >/dev/null; done
    c fs put -r tree :/tree
    c quota set :/tree/a --bytes 1GiB
    c quota set :/tree --detach
    c raft transfer
    c quota check --json | jq -e 'map(.path + " " + .state) == [":/tree/a ok", ":/tree ok"]'
    uses :/tree files 86
    c fs du :/tree --walk --json >walked
    c fs du :/tree --json | diff - walked
    c fs mv :/tree :/moved
    c quota list --json | jq -e 'map(.path) == [":/moved", ":/moved/a"]'
    c quota list :/moved/a --json | jq -e 'map(.path) == [":/moved/a"]'
    run -1 c fs mv :/moved/b :/moved/a/b
    has "different attachments"
    c quota remove :/moved/a
    run -1 c quota get :/moved/a
    has CV_NO_QUOTA
    c quota check
    uses :/moved files 86
    c fsck
    for wrong in "--bytes 0" "--bytes lots" "--files 1KiB" "--files -1"; do
        # shellcheck disable=SC2086
        run -2 c quota set :/moved $wrong
    done
}

@test "check finds a file whose last name lies outside, and repairs that" {
    up
    c fs mkdir :/in :/out
    seq 1000 | c fs put - :/in/f
    c fs ln :/in/f :/out/f
    c quota set :/in
    c fs rm :/in/f
    c fs du :/in --json | jq -e '.[0].files == 1' # du did not list it
    run -3 c quota check
    has differs
    c quota check --repair | grep repaired
    uses :/in bytes 0
}
