#!/usr/bin/env bats
# Mode fs: the bucket follows the namespace, as other programs see it.
# run-bats: 85 s
load ../lib
load ../s3
load ../writeback

is_freed() {
    run -0 c free -r :/s && lacks "only in the cache"
}

health_has() {
    c health --json | jq -ne --arg code "$1" 'input | any(.code == $code)'
}

@test "files, renames and removals reach the bucket, and rclone reads them with their times" {
    s3_start data
    mkdir -p in/old/deep
    echo theirs >in/old/deep/f
    echo gone >in/gone
    touch -d @1500000000 in/old/deep/f
    remote copy in b:data
    attach --mode fs --param times=metadata
    head -c 20M /dev/urandom >large
    head -c 100K /dev/urandom >medium
    cp large medium m/
    echo small >m/small
    touch -d @1600000000.25 m/small
    chmod 640 m/small
    ln -s small m/link
    mv m/old m/new
    rm m/gone
    ln m/medium m/hard
    cmp medium m/hard
    rm m/hard
    saved
    until_ok 10 keys_are "large link medium new/deep/f small"
    remote copy b:data out
    cmp large out/large
    cmp medium out/medium
    [ "$(cat out/small out/link out/new/deep/f)" = $'small\nsmalltheirs' ]
    [ "$(stat -c %.2Y out/small out/new/deep/f m/new/deep/f | xargs)" = "1600000000.25 1500000000.00 1500000000.00" ]

    # A swap is copied by the bucket, and what was freed comes back from there.
    sent=$(count sent_bytes)
    mv m/large m/tmp; mv m/medium m/large; mv m/tmp m/medium
    saved
    count_is sent_bytes "$sent"
    keys_are "large link medium new/deep/f small"
    s3_get data medium | cmp - large
    until_ok 10 is_freed
    c fs cat :/s/medium | cmp - large
    for f in large m/medium; do echo patch | dd of=$f bs=1M seek=3 conv=notrunc status=none; done
    until_ok 10 sql_is "select count(*) > 0 from history where key = 'gone' and step = 'delete' and done" 1
    c umount m
    c umount --wait -y :/s
    s3_get data medium | cmp - large
}

@test "an object of another program is neither overwritten nor deleted, and blocks no other upload" {
    s3_start data
    for key in changed removed; do echo old | s3_put data "$key" -; done
    attach --mode fs
    ls m
    for key in changed removed "new'"; do echo theirs | s3_put data "$key" -; done
    for key in changed "new'" other; do echo ours >"m/$key"; done
    rm m/removed
    until_ok 20 count_is blocked 2
    run -1 c sync flush
    has ":/s/changed"
    run -3 c sync errors
    has "sync retry --overwrite"
    for key in changed removed "new'"; do [ "$(s3_get data "$key")" = theirs ]; done
    until_ok 10 s3_get data other
    until_ok 10 health_has UNSAVED_BLOCKED
    until_ok 10 eval "c health | grep 'such as changed'"
    run -1 c umount -y :/s
    has "--wait"
    blocked="select group_concat(key) from objects where error = 'CV_SYNC_CONFLICT'"
    until_ok 10 sql_is "$blocked" "changed,new'"
    rm c/master/sync.db
    until_ok 10 sql_is "$blocked" "changed,new'"

    run -2 c sync retry --overwrite
    c sync retry --overwrite :/s/changed
    mv "m/new'" m/mine
    saved
    [ "$(s3_get data changed; s3_get data mine; s3_get data "new'")" = $'ours\nours\ntheirs' ]
    count_is spared 1
    [ "$(s3_get data removed)" = theirs ]
    until_ok 10 sql_is "select count(*) from objects" 0
}

@test "a directory as the store: more than the cache holds, a cap on unsaved data, and a file that stays open" {
    capacity=64MiB up
    mkdir store
    c mount --mode fs "file://$PWD/store" :/s --param max_dirty=8MiB --param max_dirty_age=1s
    c mount :/s m
    head -c 12M /dev/urandom >large
    c sync pause
    cp large m/0
    until_ok 10 count_is pending_bytes $((12 << 20))
    run ! c fs put large :/s/refused --timeout 1s
    run -1 c sync flush
    has "paused"
    until_ok 10 health_has UNSAVED_OLD
    [ -z "$(ls store)" ]
    c sync resume
    exec 7>m/log
    echo line >&7
    for i in 1 2 3 4 5; do
        cp large m/$i
        [ "$(count pending_bytes)" -lt $((48 << 20)) ]
    done
    until_ok 20 grep -q line store/log
    exec 7>&-
    saved
    for i in 0 1 2 3 4 5; do
        cmp large store/$i
        c fs cat :/s/$i | cmp - large
    done
}

described() { # DIRECTORY
    (cd "$1" && find . -mindepth 1 -printf '%p %y %m %U:%G %l' \( -type d -printf '\n' -o -printf ' %T@\n' \) | sort &&
        python3 -c 'import os; print([(p, n, os.getxattr(p, n)) for p in ("d", "d/f") for n in sorted(os.listxattr(p))])')
}

@test "a bucket that is attached again has its modes, owners, times, symlinks and xattrs" {
    s3_start data
    attach --mode fs
    mkdir -m 750 m/d
    touch m/d/f m/closed m/status
    chmod 4751 m/d/f
    chmod 0 m/closed
    [ "$(id -u)" != 0 ] || chown 12:34 m/d m/status
    ln -s "../no where" m/d/link
    python3 -c 'import os
for p, n, v in ("d", "a", b"x"), ("d/f", "b c", b"\0\xff"), ("d/f", "empty", b""): os.setxattr("m/" + p, "user." + n, v)'
    described m | sed 's/ 4751 / 751 /' >before
    run -0 env -C m cv --dir "$PWD/c" sync status
    has "refresh status"
    c umount m
    c umount --wait -y :/s
    attach --rw
    described m | diff before -
    c mount --rw s3://data :/plain "${s3_params[@]}" --param attributes=none
    [ "$(c fs cat :/plain/d/link)" = "../no where" ]
}

# bats test_tags=long
@test "sync.db lists the parts of an upload that the limit holds back, and only our own orphaned upload is aborted" {
    s3_start data
    "$CV_ROOT/tests/s3/s3-client" begin data large-theirs
    s3_proxy --method POST --path 'large?uploads' --lose
    s3_params[1]=endpoint=$s3_proxy_endpoint
    attach --mode fs --param part_size=5MiB
    c config set worker.upload_rate=1MiB
    began=$SECONDS
    truncate -s 60M m/large
    until_ok 30 sql_is "select distinct key, parts.bytes, length(etag) from parts join objects using (upload_id)" "large|5242880|32"
    [ "$(count sent_bytes)" -le $(((SECONDS - began + 7) << 20)) ]
    c config set worker.upload_rate=0
    saved
    grep -q hurt proxy.log
    [ "$("$CV_ROOT/tests/s3/s3-client" uploads data)" = large-theirs ]
    until_ok 10 sql_is "select count(*) from parts" 0
}
