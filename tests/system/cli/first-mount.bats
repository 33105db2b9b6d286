#!/usr/bin/env bats
# A first user: cv mount without a cluster, and the mistakes of the first hour.
# run-bats: 12 s
load ../lib

setup() {
    cd "$BATS_TEST_TMPDIR" || return 1
    [ ! -e /etc/curvine/curvine.yaml ] || skip "a cluster is installed here"
    home=$(mktemp -d "$CV_TMP"/cv-bats-XXXXXX)
    export CURVINE_LOCAL=$home/c
    mkdir store
    echo content >store/file
}

teardown() {
    [ -z "${home:-}" ] || cv local down --force 3>&- || true
    cluster_remove
    rm -rf "${home:-}"
}

on_terminal() { # ANSWER COMMAND
    script -qec "$2" /dev/null <<<"$1" 3>&-
}

@test "--up starts a cluster, makes the directory and mounts; the next time it starts nothing" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    run -0 cv mount --up "file://$PWD/store" "$home/m" 3>&-
    # The printed size is rounded, and the capacity follows the other data on the disk.
    printed=$(sed -n 's/^the cache holds \([0-9.]*\) \(.i\)B$/\1\2/p' <<<"$output" | numfmt --from=iec-i)
    cv node list --json | jq -e --argjson printed "$printed" '.[] | select(.role == "worker") | .capacity / $printed | . > 0.9 and . < 1.1'
    has "until you stop it: cv local down"
    [ "$(cat "$home/m/file")" = content ]
    run -0 cv mount --up :/store "$home/n" 3>&-
    lacks "cv local down"
    cv local down
    cv mount --up :/store "$home/m" 3>&-
    [ "$(cat "$home/m/file")" = content ]
}

@test "--up takes the size of the cache" {
    run -2 cv mount --capacity 100MiB "file://$PWD/store" :/store
    run -0 cv mount --up --capacity 100MiB "file://$PWD/store" :/store 3>&-
    has "the cache holds 100"
    cv mount --up --capacity 100MiB "file://$PWD/store" :/store
    run -2 cv mount --up --capacity 200MiB "file://$PWD/store" :/store
    has worker.dirs
}

@test "two stores with the same last word are both mounted, and the commands can be repeated" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir -p "$home/other/store"
    echo other >"$home/other/store/file"
    for _ in 1 2; do
        cv mount --up "file://$PWD/store" "$home/m" 3>&-
        run -0 cv mount --up "file://$home/other/store/" "$home/n" --json 3>&-
        has '-other-store"'
        [ "$(cat "$home"/{m,n}/file | xargs)" = "content other" ]
    done
    run -1 cv mount "file://$home/other/store" "$home/m"
    for place in "$home/m" "$home/n" :/store; do cv umount -y "$place"; done
    cv mount "file://$home/other/store" "$home/n" 3>&-
    [ "$(cv mount --json | jq '[.[] | select(.kind == "attached")] | length')" = 1 ]
}

# bats test_tags=long
@test "cv local down and up end the daemons of a directory that was deleted" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    pids() { cv local status --json | jq -r '.[].pid'; }
    cluster_new
    cluster_start
    cv local up --gateway 3>&- # the command under test
    old=$(pids)
    rm -rf "$CURVINE_LOCAL"
    cv mount --up "file://$PWD/store" "$home/m" 3>&-
    for pid in $old; do [ ! -e "/proc/$pid/exe" ]; done
    old=$(pids)
    rm -rf "$CURVINE_LOCAL"
    cv local down
    for pid in $old; do [ ! -e "/proc/$pid/exe" ]; done
    run ! findmnt "$home/m"
    run -1 cv local down
    has "no cluster in"
    c local status
}

@test "on a terminal cv mount asks before it starts a cluster, and a script gets a hint about --up" {
    run -4 cv --timeout 300ms mount "file://$PWD/store" :/store </dev/null
    has "add --up"
    run -4 on_terminal n "cv --timeout 300ms mount file://$PWD/store :/store"
    has "This host has no cluster. Start one of your own in $CURVINE_LOCAL? [y/N]"
    [ ! -e "$CURVINE_LOCAL" ]
    on_terminal y "cv mount file://$PWD/store :/store"
    [ "$(cv fs cat :/store/file)" = content ]
    run -0 on_terminal n "cv mount file://$PWD/store :/again"
    lacks "[y/N]"
    run -0 cv cost
    has "a cost needs the parameter prices"
    cv local down
    run -0 on_terminal y "cv mount file://$PWD/store :/store"
    has "is stopped. Start it?"
}

@test "--up starts nothing after a mistake, or if another cluster is named" {
    run -2 cv mount --up --param nonsense=1 "file://$PWD/store" "$home/m"
    run -2 cv mount --up --check "file://$PWD/store" "$home/m"
    run ! cv mount --up "file://$PWD/store" store
    run ! cv --timeout 300ms --cluster "127.0.0.1:$(free_port)" mount --up "file://$PWD/store" "$home/m"
    [ -z "$(ls "$home")" ]
}

@test "the mistakes of the first hour get the right command" {
    for command in "load -r /no-photos" "why no-photos/x" "umount /no-photos"; do
        # shellcheck disable=SC2086
        run ! cv $command
        has "begin with a colon"
    done
    for option in --endpoint --endpoint=http://h --endpoint-url; do
        run -2 cv mount s3://b :/b "$option"
        has "--param endpoint=URL"
    done
    run -2 cv mount s3a://b :/b
    has "write s3:// instead"
    run -2 cv mount ftp://b :/b
    has "this version knows"
}

@test "cv help parameters shows each parameter" {
    [ "$(cv help parameters --json | jq length)" = "$(grep -c '^UFS_PARAM' "$CV_ROOT/src/ufs/ufs_params.def")" ]
    run -0 cv help parameters abfss://data@account
    has sas_token
    has max_staleness
    lacks secret_key
    run -2 cv help parameters ftp
}

@test "a missing path inside a mount gets no hint about the colon" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    cv mount --up "file://$PWD/store" "$home/m" 3>&-
    for command in why load; do
        for path in "$home/m/missing" "$home/m/missing/deeper/"; do
            run -1 cv "$command" "$path"
            has ENOENT
            lacks colon
        done
        run -1 env -C "$home/m" cv "$command" missing
        lacks colon
        run -1 cv "$command" "$home/missing"
        has "begin with a colon"
    done
}
