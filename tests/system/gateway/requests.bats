#!/usr/bin/env bats
# cv-gateway, through a client of our own. Suites and clients of others: tests/external/gateway.
# run-bats: 65 s
load ../lib
load ../gateway

bucket() {
    up
    c fs mkdir :/b
}

@test "an object is a file, a write to the file ends its record, and cv top shows the gateway" {
    bucket
    cases objects
    until_ok 20 eval "c top --once mounts | grep 'cv-gateway ${AWS_ACCESS_KEY_ID:0:10}'"
}

@test "a DeleteBucket that is refused keeps the uploads" {
    bucket
    c fs ln -s nowhere :/b/link
    cases refused_removal
}

@test "listings have S3's order, whatever the prefix, delimiter, start and page" {
    bucket
    cases listing
}

@test "bad input gets S3's error and leaves nothing, and no key or symlink leaves its bucket" {
    bucket
    cases bad_input
}

@test "errors have the elements that clients read in Amazon's" {
    bucket
    cases error_details
}

@test "equal parts are completed without a copy, and uploads expire" {
    bucket
    cases multipart
    c fs rm -r :/b
    c fs mkdir :/b
    c config set gateway.upload_expiry_ms=2s
    cases expiry
}

@test "an object returns the checksums of its parts, and takes the ACL private" {
    bucket
    cases sums_of_parts
    cases private_acl
}

@test "the masters enforce each key, also in an open cluster, and the gateway's own key only fetches secrets" {
    bucket
    c auth add gateway --role gateway --file gateway.key
    c auth open
    CURVINE_KEY_FILE=$PWD/gateway.key set_gateway hash_etags false
    until_ok 20 eval 'c config set gateway.keys_max=9 | grep "in effect in 1 of 1"'
    cases rights
    run -0 curl -s "$AWS_ENDPOINT_URL/b/x"
    has AccessDenied
}

@test "a gateway with the wrong kind of key is not ready, and says why" {
    bucket
    CURVINE_KEY_FILE=$CLUSTER/s3.key set_gateway threads 1
    until_ok 20 eval "curl -s ${METRICS%/*}/readyz | grep -- '--role gateway'"
}

# bats test_tags=long
@test "1,000 silent connections take less than 64 MiB and delay nobody; a slow reader gets what was deleted meanwhile" {
    bucket
    cases slow_clients "$(pid_of gateway)"
}

@test "WebHDFS needs a token, and works over TLS" {
    bucket
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout both.pem -out cert.pem -subj /CN=gateway \
        -addext subjectAltName=IP:127.0.0.1
    cat cert.pem >>both.pem
    set_gateway tls_cert "$PWD/both.pem"
    TOKEN=$(c auth token local-s3) AWS_ENDPOINT_URL=${AWS_ENDPOINT_URL/http/https} AWS_CA_BUNDLE=cert.pem cases webhdfs
}

@test "a new leader acknowledges no change until the gateway has dropped its cached names" {
    printf 'master:\n  lease_ms: 20s\n' >timers.yaml
    export CV_TEST_DEFAULTS=$PWD/timers.yaml
    up
    c fs mkdir :/bucket
    echo old | c fs put - :/bucket/f
    get() { curl -sS --aws-sigv4 "aws:amz:us-east-1:s3" -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$AWS_ENDPOINT_URL/bucket/f"; }
    [ "$(get)" = old ]
    gateway=$(pid_of gateway) master=$(pid_of master)
    kill -STOP "$gateway"
    kill -9 "$master"
    tail --pid="$master" -s 0.05 -f /dev/null
    start master cv-master -c "$CLUSTER/curvine.yaml"
    until_ok 20 c fs stat :/bucket/f
    run c fs mv --timeout 1s :/bucket/f :/bucket/g
    kill -CONT "$gateway"
    has CV_
    c fs mkdir --timeout 12s :/bucket/long-before-the-lease-ends
}

@test "a gateway logs the name that it waited for" {
    up
    c fs mkdir :/bucket
    # A request that has waited for less than a second is tried again.
    is_logged() {
        local master
        master=$(pid_of master)
        kill -STOP "$master"
        curl -sS --aws-sigv4 "aws:amz:us-east-1:s3" -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
            -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$AWS_ENDPOINT_URL/bucket/held-$EPOCHREALTIME" &
        sleep 1.3
        kill -CONT "$master"
        wait $!
        c log slow --json |
            jq -e 'any((.program // "" | startswith("cv-gateway")) and .hops.master >= 1000 and (.path // "" | startswith(":/bucket/held-")))'
    }
    until_ok 60 is_logged
}
