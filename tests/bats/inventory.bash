# A bucket whose objects are the lines of the file "keys" (tests/s3/inventory): `load inventory` after `load gateway`.

inventory() { # [ORDER [SEED]]
    local port
    port=$(free_port)
    [ -z "${started[inventory]:-}" ] || stop inventory
    rm -f inventory.log
    start inventory "$CV_ROOT/tests/s3/inventory" "$port" keys "$@"
    until_ok 20 grep -q ready inventory.log
    # shellcheck disable=SC2034
    s3_params=(--param endpoint="http://127.0.0.1:$port" --param credentials=none)
    count_anew
}

count_anew() {
    wc -l <inventory.log >counted
}

# In a writable attachment, timers make the master look for stray staging keys, and the gateway for expired uploads.
# Those requests can come at any moment, so one of each does not count.
counted() {
    tail -n +$(($(<counted) + 1)) inventory.log | awk '!/\.curvine-(staging-|uploads|uploads%2F)$/ || seen[$1, $3]++'
}

requests() { # KIND
    counted | grep -c "^$1 " || true
}

# In GETs, at the prices of S3.
price() {
    echo $(($(requests LIST) * 25 / 2 + $(requests HEAD) + $(requests GET)))
}

kill_leader() {
    local leader
    leader=$(answer_of 20 leading_master)
    kill -KILL "$(pid_of "master-$leader")$([ "$leader" != 1 ] || pid_of master)"
}

through_gateway() { # PATH
    curl -sSf --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$AWS_ENDPOINT_URL/$1"
}
