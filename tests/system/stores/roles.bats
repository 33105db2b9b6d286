#!/usr/bin/env bats
# Profiles with role_arn. The token service is tests/s3/key-giver and the bucket tests/s3/mock-s3, both on loopback; each checks signatures.
# run-bats: 5 s

load ../lib
load ../mock

ROLE=arn:aws:iam::1:role

setup_roles() {
    local sts
    sts=$(free_port)
    printf 'K1\nS1\nT1\n' >keys
    checker_start K1 S1 T1
    start giver "$CV_ROOT/tests/s3/key-giver" --listen "$sts" --keys keys
    until_ok 20 grep -q ready giver.log
    export AWS_CONFIG_FILE=$PWD/config AWS_SHARED_CREDENTIALS_FILE=$PWD/credentials AWS_EC2_METADATA_DISABLED=true
    export AWS_ENDPOINT_URL_STS=http://127.0.0.1:$sts
    params=(--param endpoint="$s3_endpoint" --param region=eu-test-1 --param credentials=profile)
    printf '[%s]\naws_access_key_id = USER\naws_secret_access_key = of-USER\n' user itself >credentials
    printf '[wrong]\naws_access_key_id = USER\naws_secret_access_key = other\n' >>credentials
    : >config
}

role() { # PROFILE SETTING...
    printf '%s\n' "[profile $1]" "role_arn = $ROLE/$1" "${@:2}" >>config
}

as() {
    "$CV_TOOLS/cv-ufs" "${params[@]}" --deadline 10 --param profile="$1" s3://data get "dir/object 3+"
}

@test "a role is taken with the keys of its source, also of itself, of another role and of the environment" {
    setup_roles
    role first source_profile=user external_id=x/y duration_seconds=900
    role second source_profile=first role_session_name=mine
    role itself source_profile=itself
    role outer credential_source=Environment
    as second
    as itself
    AWS_ACCESS_KEY_ID=ENV AWS_SECRET_ACCESS_KEY=of-ENV as outer
    diff - <(tail -n +2 giver.log) <<END
role $ROLE/first curvine USER x/y 900
role $ROLE/second mine K1
role $ROLE/itself curvine USER
role $ROLE/outer curvine ENV
END
}

@test "a role that cannot be taken is refused with the cause, and the user's keys are never used" {
    setup_roles
    role refused source_profile=wrong
    role itself
    role hen source_profile=egg
    role egg source_profile=hen
    role orphan source_profile=nobody
    role guarded source_profile=user mfa_serial=1
    for pair in refused:SignatureDoesNotMatch "itself:needs one of" "hen:in a circle" "orphan:source_profile 'nobody'" guarded:MFA; do
        run -1 as "${pair%%:*}"
        has "${pair#*:}"
    done
    [ "$(cat checker.log)" = ready ]
}
