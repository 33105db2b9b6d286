# A cluster whose :/s writes back to the bucket "data" and is mounted at m: `load writeback` after `load s3`.

setup_file() {
    s3_install
}

teardown() {
    [ -n "$BATS_TEST_COMPLETED" ] || { c sync status --files; c sync errors; tail -n 30 c/log/* ./*.log; } || true
    cluster_stop
    end_started
}

up() { # [OPTION...]
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    cluster_start --capacity "${capacity:-1GiB}" "$@"
    mkdir -p m
}

attach() { # OPTION...
    [ -d c ] || up
    c mount s3://data :/s "${s3_params[@]}" "$@"
    [[ $* != *"--mode fs"* ]] || c trash keep :/s 0 # these tests count keys; mount/trash.bats has the trash
    c mount :/s m
}

count() { # FIELD of cv sync status
    c sync status --json | jq -r ".[0].$1"
}

count_is() {
    [ "$(count "$1")" = "$2" ]
}

# The kernel tells of a close a moment after close(2) has returned.
saved() {
    c sync flush
    until_ok 20 count_is pending 0
}

remote() { # ARGUMENT... of rclone, where b: is the server
    env -u AWS_CA_BUNDLE RCLONE_CONFIG=/dev/null RCLONE_CONFIG_B_TYPE=s3 RCLONE_CONFIG_B_PROVIDER=Other \
        RCLONE_CONFIG_B_ENDPOINT="$s3_endpoint" RCLONE_CONFIG_B_REGION="$s3_region" \
        RCLONE_CONFIG_B_ACCESS_KEY_ID="$s3_access" RCLONE_CONFIG_B_SECRET_ACCESS_KEY="$s3_secret" rclone -q "$@"
}

keys() {
    remote lsf -R --files-only --fast-list b:data | sort | paste -sd ' '
}

keys_are() {
    [ "$(keys)" = "$1" ]
}

sql_is() { # QUERY ANSWER [SUFFIX of the master]
    [ "$(sqlite3 -readonly "c/master${3:-}/sync.db" "$1")" = "$2" ]
}
