# What make-old-xattrs, make-headers and make-local-sums share with their tests in tests/system/compat/gateway.bats.
# shellcheck source=tests/system/mock.bash
. "$CV_ROOT/tests/system/mock.bash"

# A bucket at $endpoint. Its object "f" has the extended attributes user.gone and user.kept.
start_bucket() {
    mock_start s3
    endpoint=$s3_endpoint
    curl -fsS --noproxy '*' -X PUT -d old "$endpoint/data/f" -H 'x-amz-meta-team: web' \
        -H "x-amz-meta-xattr: $(jq -rn '{"user.gone": "MQ==", "user.kept": "MQ=="} | @uri')"
}

start_gateway() {
    address=127.0.0.1:$(free_port)
    start gateway cv-gateway -c curvine.yaml -s "gateway.listen=$address" -s gateway.http_port=0
    until_ok 20 grep ': ready$' gateway.log
}

gateway_case() { # NAME [ARGUMENT...] of tests/external/gateway/cases
    AWS_ENDPOINT_URL=http://$address AWS_ACCESS_KEY_ID=$(cut -d: -f1 mirrored/s3.key) AWS_SECRET_ACCESS_KEY=$(cut -d: -f2 mirrored/s3.key) \
        PYTHONDONTWRITEBYTECODE=1 "$CV_ROOT/tests/external/gateway/cases" "$@"
}

ask_gateway() { # KEY [OPTION of curl...]
    curl -sS --noproxy '*' --aws-sigv4 aws:amz:any:s3 --user "$(<mirrored/s3.key)" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        "${@:2}" "http://$address/data/$1"
}
