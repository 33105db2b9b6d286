# A bucket whose objects are the lines of the file "keys" (tests/s3/mock-s3): `load inventory` after `load gateway`.
# shellcheck source=tests/system/mock.bash
. "$CV_ROOT/tests/system/mock.bash"

inventory() { # [ORDER [SEED]]
    mock_start inventory --objects keys --order "${1:-bytes}" --seed "${2:-}"
    s3_params=(--param endpoint="$s3_endpoint" --param credentials=none)
    count_anew
}

count_anew() {
    wc -l <inventory.log >counted
}

# In a writable attachment, timers make the master look for stray staging keys, and the gateway for expired uploads.
# Those requests can come at any moment, so one of each does not count.
counted() {
    tail -n +$(($(<counted) + 1)) inventory.log | awk '$3 !~ /\.curvine-(staging-|uploads|uploads%2F)$/ || seen[$1, $3]++'
}

requests() { # KIND
    [[ -s counted && -r inventory.log ]] || unreadable inventory.log || return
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

through_gateway() { # PATH [OPTION...]
    curl -sSf --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:2}" "$AWS_ENDPOINT_URL/$1"
}
