#!/usr/bin/env bats
# An attachment without keys gets the identity, the region and the endpoint that the daemons have in their environment.
# run-bats: 10 s

load ../lib
load ../mock
load ../s3

setup_file() { s3_install; }

teardown() {
    cluster_stop
    end_started
}

# The shell of the test keeps no identity.
setup_bucket() {
    s3_start data
    s3_fill data d/ 3
    port=$(free_port)
    printf '%s\n%s\n' "$s3_access" "$s3_secret" >keys
    start giver "$CV_ROOT/tests/s3/key-giver" --listen "$port" --keys keys
    until_ok 20 grep -q ready giver.log
    echo identity >token
    store=("AWS_ENDPOINT_URL_S3=$s3_endpoint" "AWS_REGION=$s3_region")
    web=("AWS_ROLE_ARN=arn:aws:iam::1:role/cache" "AWS_WEB_IDENTITY_TOKEN_FILE=$PWD/token")
    agent=("AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:$port/container" "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=$PWD/token")
}

start_daemons_with() { # VARIABLE=VALUE...
    export "${@?}"
    cluster_start --capacity 256MiB >/dev/null
    unset "${@%%=*}"
}

@test "an administrator's attachment uses the daemons' web identity, and a tenant's does not" {
    setup_bucket
    start_daemons_with "${store[@]}" "${web[@]}" "AWS_ENDPOINT_URL_STS=http://127.0.0.1:$port"
    run -0 c mount s3://data :/lake
    has "credentials=web-identity comes from the leader's environment"
    [ "$(c fs cat :/lake/d/000001)" = d/000001 ]
    run -0 c mount s3://data :/lake
    run -1 c mount s3://data :/tenant --param endpoint="$s3_endpoint" --no-daemon-identity
    has "the request was not signed"
    c fs mkdir :/team
    c auth add team --role admin --subtree :/team --file team.key
    CURVINE_KEY_FILE=$PWD/team.key run -1 c mount s3://data :/team/lake --param endpoint="$s3_endpoint"
    has "the request was not signed"
}

@test "keys in the daemons' environment go only to an attachment of the cluster's administrator" {
    setup_bucket
    start_daemons_with "${store[@]}" "AWS_ACCESS_KEY_ID=$s3_access" "AWS_SECRET_ACCESS_KEY=$s3_secret"
    place=(--param endpoint="$s3_endpoint" --param region="$s3_region")
    c fs mkdir :/team
    c auth add team --role admin --subtree :/team --file team.key
    team() { CURVINE_KEY_FILE=$PWD/team.key c "$@"; }
    run -1 c mount s3://data :/tenant "${place[@]}" --no-daemon-identity
    has "the request was not signed"
    run -1 team mount s3://data :/team/lake "${place[@]}"
    has "the request was not signed"
    for source in profile instance; do
        run -1 team mount s3://data :/team/lake "${place[@]}" --param credentials=$source
        has "only an administrator of :/"
    done
    team mount s3://data :/team/own "${s3_params[@]}"
    run -1 team mount update :/team/own --param access_key= --param secret_key=
    has "only an administrator of :/"
    team umount :/team/own
    c mount s3://data :/team/lake "${place[@]}"
    team mount update :/team/lake --param max_staleness=1h
    [ "$(team fs cat :/team/lake/d/000001)" = d/000001 ]
}

@test "an identity that is asked for signs for the daemons' region" {
    setup_bucket
    start_daemons_with "AWS_REGION=$s3_region" "${web[@]}" "AWS_ENDPOINT_URL_STS=http://127.0.0.1:$port"
    run -0 c mount s3://data :/lake --param endpoint="$s3_endpoint" --param credentials=web-identity
    has "region=$s3_region comes from the leader's environment"
}

@test "a password in a URL is refused, and not repeated" {
    for words in "mount https://bob:hunter2@127.0.0.1:1/x :/x" "mount s3://AK:hunter2/a@bucket :/x" \
        "copy https://bob:2hunter2@127.0.0.1:1/x :/y" "mount s3://data :/x --param endpoint=http://bob:hunter2@127.0.0.1:1"; do
        # shellcheck disable=SC2086
        run -2 c $words
        has "has a password"
        lacks hunter2
    done
}

@test "a pod's agent serves an attachment, a scheduled backup and a restore" {
    setup_bucket
    start_daemons_with "${store[@]}" "${agent[@]}"
    c mount --rw s3://data/d :/lake
    [ "$(c fs cat :/lake/000001)" = d/000001 ]
    c backup --every 1h s3://data/backups
    env "${store[@]}" "${agent[@]}" cv restore --drill s3://data/backups
}

@test "a web identity's token does not go to a store's endpoint by default" {
    setup_bucket
    start_daemons_with "${web[@]}"
    run -1 c mount s3://data :/lake --param endpoint="http://127.0.0.1:$port" --timeout 30s
    run ! grep '^role' giver.log
}

@test "a public bucket is attached without an identity that fails, and a private one shows that failure" {
    printf 'object\t{"body": "content", "etag": "e"}\n' >objects
    mock_start public --objects objects
    public=$s3_endpoint
    setup_bucket
    echo refused >token
    start_daemons_with "${web[@]}" "AWS_ENDPOINT_URL_STS=http://127.0.0.1:$port"
    run -0 c mount s3://data :/public --param endpoint="$public"
    lacks credentials=
    run -1 c mount s3://data :/private --param endpoint="$s3_endpoint" --param region="$s3_region"
    has InvalidIdentityToken
}

@test "a denied read leads to the store's message" {
    setup_bucket
    s3_proxy --method GET --path d/00 --status 403 --count 1000
    cluster_start --capacity 256MiB >/dev/null
    c mount s3://data :/lake "${s3_params[@]:2}" --param endpoint="$s3_proxy_endpoint"
    run -1 c fs cat :/lake/d/000001
    has "top events"
    run ! c load :/lake/d/000001
    has "top events"
    denial_is_shown() { c top events --once | grep 'd/000001: 403'; }
    until_ok 20 denial_is_shown
}
