#!/usr/bin/env bats
# cv mount update --rw and --read-only, under a mount that stays.
# run-bats: 15 s, long
load ../lib
load ../replicas
load ../advice
load ../s3

attach() { # and mount
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    local_cluster
    s3_start lake
    mkdir -p s3.data/lake/{unlisted/deep,moved} "$CLUSTER/m"
    for name in file unlisted/deep/{a,b} moved/{a,b}; do head -c 100K /dev/urandom >"s3.data/lake/$name"; done
    c mount s3://lake :/data "${s3_params[@]}" "$@"
    c mount :/data "$CLUSTER/m"
    M=$CLUSTER/m
}
mode() { c mount --json | jq -r '.[] | select(.kind == "attached").mode'; }

@test "a read-only attachment becomes writable, and its mount goes on" {
    attach
    cmp "$M/file" s3.data/lake/file
    cmp "$M/unlisted/deep/a" s3.data/lake/unlisted/deep/a
    cmp "$M/moved/a" s3.data/lake/moved/a
    run ! touch "$M/new"
    run -2 c mount --rw s3://lake :/data "${s3_params[@]}"
    has "mount update --rw :/data"

    exec 5<"$M/file"
    until_ok 20 eval '{ c mount update --check --rw :/data 2>&1 5<&- || true; } | grep "a file there is open"'
    exec 5<&-
    c quota set :/ --files 1000
    run -1 c mount update --rw :/data
    has "quotas do not count"
    c quota remove :/
    until_ok 20 c mount update --check --rw :/data
    [ "$(mode)" = "cache, read-only" ]

    c mount update --rw :/data --json | jq -e .changed
    c mount update --rw :/data --json | jq -e '.changed | not'
    echo new >"$M/new"
    [ "$(cat s3.data/lake/new)" = new ]
    cp s3.data/lake/file expected
    for file in expected "$M/file"; do echo patch | dd of="$file" bs=1 seek=5000 conv=notrunc; done
    cmp "$M/file" expected
    cmp s3.data/lake/file expected
    rm "$M/unlisted/deep/a"
    run ! rmdir "$M/unlisted/deep"
    cp -r s3.data/lake/moved before
    mv "$M/moved" "$M/there"
    diff -r before s3.data/lake/there
    c local down --force
    cluster_start
    echo again | c fs put - :/data/again
    [ "$(cat s3.data/lake/again)" = again ]
    c fsck
}

@test "a writable attachment becomes read-only when the bucket has everything, and back" {
    attach --rw
    echo one >"$M/one"
    chmod 640 "$M/one"
    exec 5>>"$M/one"
    run -1 c mount update --read-only :/data 5>&-
    has "a file there is open"
    exec 5>&-
    c quota set :/data/moved --files 1000
    run -1 c mount update --read-only :/data
    has "quotas do not count"
    c quota remove :/data/moved
    c sync flush

    exec 5<"$M/one"
    until_ok 20 c mount update --read-only :/data 5<&-
    [ "$(cat <&5)" = one ]
    exec 5<&-
    find s3.data s3.meta -printf '%p %T@\n' >before
    for change in "touch $M/two" "rm $M/one" "mv $M/one $M/two" "mkdir $M/d" "truncate -s 0 $M/one"; do
        # shellcheck disable=SC2086
        run ! $change
        has "Read-only file system"
    done
    run ! chmod 600 "$M/file"
    c fs chmod 755 :/data/file # these stay in the cluster, as in any read-only attachment
    c fs setxattr :/data/moved/a user.a b
    c sync flush
    c mount update :/data -p max_staleness=5m
    c doctor buckets
    find s3.data s3.meta -printf '%p %T@\n' | cmp - before
    c free -r --names :/data
    [ "$(stat -c %a "$M/one")" = 640 ]

    until_ok 20 c mount update --rw :/data
    echo two >>"$M/one"
    [ "$(xargs <s3.data/lake/one)" = "one two" ]
    c fsck
    c umount "$M"
    c umount -y :/data
}

@test "only the modes read-only and rw change, and only if the store takes writes" {
    local_cluster
    mkdir fs site
    echo text >site/page
    c mount --mode fs "file://$PWD/fs" :/fs
    run -2 c mount update --read-only :/fs
    has "this has mode fs"
    port=$(free_port)
    start site python3 -m http.server --bind 127.0.0.1 --directory site "$port"
    until_ok 20 curl -s "127.0.0.1:$port"
    c mount "http://127.0.0.1:$port/" :/site
    run ! c mount update --rw :/site
    run ! c fs touch :/site/f
    has "read-only"
}
