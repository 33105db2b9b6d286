#!/usr/bin/env bats
# cv mount meets what earlier commands have left. Status 0 means that the user has what the command asked for.
# run-bats: 15 s
load ../lib
load ../s3

setup_file() {
    s3_install
}

setup() {
    cd "$BATS_TEST_TMPDIR" || return 1
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    declare -gA started=()
    mkdir m
}

teardown() {
    umount -l m 2>/dev/null || true
    cluster_stop
    end_started
}

with_bucket() {
    s3_start data
    echo content | s3_put data f -
    cluster_start
    export AWS_ENDPOINT_URL=$s3_endpoint AWS_REGION=$s3_region AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret
}

@test "each state of a path, crossed with each request" {
    with_bucket
    requests=("s3://data" "s3://data --rw" "s3://data --mode fs" "--mode scratch" "s3://data/other")
    # shellcheck disable=SC2086
    while IFS='|' read -ra row; do
        c ${row[0]} :/data </dev/null
        for i in "${!requests[@]}"; do
            read -r expected words <<<"${row[i + 1]}"
            run "-$expected" c mount ${requests[i]} :/data </dev/null
            has "$words"
            [[ $expected != 0 || $words = *writable* ]] || lacks writable
        done
        c umount -y :/data </dev/null
    done <<'END'
mount s3://data                | 0 attached already | 2 update --rw      | 2 in mode read-only | 1 not scratch      | 1 :/OTHER
mount s3://data --rw           | 0 is writable      | 0 attached already | 2 in mode rw       | 1 not scratch      | 1 :/OTHER
mount s3://data --mode fs      | 0 is writable      | 2 in mode fs       | 0 attached already | 1 not scratch      | 1 :/OTHER
freeze s3://data               | 0 is frozen        | 2 thaw :/          | 2 thaw :/          | 1 not scratch      | 1 :/OTHER
mount --mode scratch           | 1 is scratch       | 1 is scratch       | 1 is scratch       | 0 attached already | 1 is scratch
mount --mode scratch --ttl 1d  | 1 is scratch       | 1 is scratch       | 1 is scratch       | 0 deletes files    | 1 is scratch
END
}

@test "each mode has one name in cv mount, its list and cv top, and JSON keeps the released names" {
    with_bucket
    shown_by_top() { c top --once --columns path,mode buckets | grep -E "^ */$1 +$1 *$"; }
    for mode in read-only rw fs; do
        run -0 c mount --mode $mode s3://data :/$mode
        has "at :/$mode ($mode"
        c mount | grep -E "^attached +:/$mode +s3://data +$mode  "
        until_ok 20 shown_by_top $mode
        c mount --json | jq -r '.[] | select(.kind == "attached").mode' >>released
        c umount -y :/$mode
    done
    [ "$(paste -sd '|' released)" = "cache, read-only|cache|fs" ]
    run -0 c mount --mode cache --rw s3://data :/old
    has "(rw"
}

@test "the same mount succeeds again; another service, other options and dead keys do not" {
    with_bucket
    s3_user old
    AWS_ACCESS_KEY_ID=old AWS_SECRET_ACCESS_KEY=of-old c mount --mode fs s3://data m 3>&-
    run -0 c mount s3://data m --json
    has '"fs"'
    run -0 c mount :/data m
    has "is mounted at $PWD/m already"
    run -1 c mount :/data m -o ro
    has "is busy"
    c umount m
    AWS_ENDPOINT_URL=http://127.0.0.1:$(free_port) run -1 c mount s3://data m 3>&-
    has "AWS_ENDPOINT_URL names another service"
    run -1 c mount s3://data m --param "endpoint=http://127.0.0.1:$(free_port)" 3>&-
    has "--param names another service"
    s3_user new old
    run -1 c mount s3://data m 3>&-
    has "mount update :/data, which"
    [ -z "$(ls m)" ]
    c mount update :/data
    AWS_ENDPOINT_URL='' run -0 c mount s3://data m 3>&-
    has "keeps its endpoint, $s3_endpoint"
    [ "$(cat m/f)" = content ]
    c mount update m --ttl 1d
    c mount --json | grep -q ttl=1d
}

@test "one command brings a local cluster back with its mounts, each with its key" {
    cluster_start
    c mount --mode scratch --evict 10MiB :/s
    c mount update :/s --evict 20MiB
    c fs put - :/s/f <<<content
    c auth add reader --role read-only >reader.key
    mkdir gone
    CURVINE_KEY=$(cat reader.key) c mount :/s m -o noexec 3>&-
    c mount :/s gone 3>&-
    c umount gone
    cv local down --dir c
    run -0 cv local up --dir c 3>&-
    has "$PWD/m is not mounted: cv local up"
    for _ in 1 2; do cv local up --dir c --mounts 3>&-; done # the command under test
    [ "$(cat m/f)" = content ]
    [ -z "$(ls gone)" ]
    findmnt -no OPTIONS m | grep -q noexec
    run ! touch m/new
    run -1 c mount :/s m -o noexec
    has "is busy"
    sed "s|CLUSTER|$PWD/c|; s|POINT|$PWD/gone|" "$CV_ROOT/tests/compat/stored/launch-1.txt" | tr '\n' '\0' >c/mounts/stored.mount
    cv local up --dir c --mounts 3>&- # the same
    [ "$(cat gone/f)" = content ]
    echo rubbish >c/mounts/stored.mount
    run -1 cv local up --dir c --mounts 3>&-
    has CV_BAD_FORMAT
}

@test "temporary keys follow their profile if the daemons read it, and get a warning if not" {
    sign_in() { printf '[default]\naws_access_key_id=K\naws_secret_access_key=S\naws_session_token=%s\n' "$1" >credentials; }
    export AWS_SHARED_CREDENTIALS_FILE=$PWD/credentials AWS_CONFIG_FILE=/dev/null
    sign_in first
    s3_start_any data
    for name in a b; do echo $name | s3_put data $name -; done
    s3_proxy --headers --path /data/b --status 400 --code ExpiredToken
    cluster_start
    run -0 c mount s3://data :/s --param "endpoint=$s3_proxy_endpoint"
    lacks temporary
    sign_in second
    [ "$(c fs cat :/s/a :/s/b | xargs)" = "a b" ]
    grep -q 'x-amz-security-token: second' proxy.log
    cp credentials private
    AWS_SHARED_CREDENTIALS_FILE=$PWD/private run -0 c mount s3://data :/t --param "endpoint=$s3_proxy_endpoint"
    has "these keys are temporary"
}

@test "a frozen set has the symlinks and modes that were written, and keeps them" {
    s3_xattrs=1 with_bucket
    c mount --mode fs s3://data m 3>&-
    ln -s f m/link
    (umask 077 && echo secret >m/private)
    c freeze s3://data :/v1
    run -0 c fs ls -l :/v1
    has lrwxrwxrwx
    has -rw-------
    run -1 c mount update :/v1 --param file_mode=600
    has CV_FROZEN
    c freeze s3://data :/v1 --param attributes=metadata
    c mount s3://data :/view
    run -0 c fs ls -l :/view
    has lrwxrwxrwx
}
