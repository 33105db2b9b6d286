# The mock of S3: `load mock` after `load lib`. The head of tests/s3/mock-s3 has its options.
# shellcheck disable=SC2034

# It replaces a mock of that name, and logs to NAME.log. Sets s3_port, s3_endpoint, s3_params, and uri and params for stores.bash.
mock_start() { # NAME [OPTION...]
    [ -z "${started[$1]:-}" ] || stop "$1"
    rm -f "$1.log"
    s3_port=$(free_port)
    s3_endpoint=http://127.0.0.1:$s3_port
    s3_params=(--param endpoint="$s3_endpoint" --param access_key=K --param secret_key=S)
    uri=s3://data params=("${s3_params[@]}")
    export S3_ENDPOINT=$s3_endpoint S3_ACCESS=K S3_SECRET=S S3_REGION=eu-test-1
    start "$1" "$CV_ROOT/tests/s3/mock-s3" --listen "$s3_port" "${@:2}"
    until_ok 20 grep -q ready "$1.log"
}

# It takes only these keys, in the region eu-test-1. It has the objects "dir/object N+", in three pages.
checker_start() { # ACCESS SECRET TOKEN [OPTION...]
    printf 'dir/object %d+\t{"body": "content of %d", "etag": "e"}\n' {0..5}{,} >checker.objects
    mock_start checker --objects checker.objects --page 2 --terse --trace --keys "${@:1:3}" eu-test-1 "${@:4}"
    s3_params=(--param endpoint="$s3_endpoint" --param region=eu-test-1 --param access_key="$1" --param secret_key="$2" --param session_token="$3")
}
