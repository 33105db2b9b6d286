#!/usr/bin/env bats
# Where the keys of s3:// come from, and when they are asked for again. What gives them is a stand-in on loopback
# (tests/s3/key-giver), or a command; tests/s3/mock-s3 holds signatures and tokens against them.
# run-bats: 50 s, long

load ../lib
load ../mock
load ../s3
: "${CV_TOOLS:=$CV_ROOT/build/tools}"

setup_file() {
    s3_install
}

# A service that takes one pair of keys with one token.
checker() {
    checker_start K1 S1 T1
    s3_params=("${s3_params[@]:0:4}")
}

giver_start() { # [OPTION...]
    giver_port=$(free_port)
    giver=http://127.0.0.1:$giver_port
    printf 'K1\nS1\nT1\n' >keys
    rm -f giver.log
    start giver "$CV_ROOT/tests/s3/key-giver" --listen "$giver_port" --keys keys "$@"
    until_ok 20 grep -q ready giver.log
}

asked() { # how often the giver was asked for TEXT
    grep -c "^$1" giver.log || [ $? = 1 ] || unreadable giver.log
}

ufs() {
    "$CV_TOOLS/cv-ufs" "${s3_params[@]}" --deadline $((10 * ${CV_PATIENCE:-1})) "$@"
}

teardown() {
    cluster_stop
    end_started
}

ROLE=arn:aws:iam::1:role/reader

@test "credentials=instance: the role's keys, by a session, and by older services without" {
    checker
    giver_start
    s3_params+=(--param credentials=instance --param metadata_endpoint="$giver/")
    run -0 ufs s3://data get "dir/object 3+"
    [ "$output" = "content of 3" ]
    [ "$(asked instance)" = 1 ]
    [ "$(asked session)" = 1 ]
    run -0 --separate-stderr ufs s3://data list dir/ # three requests, one question
    [ "${#lines[@]}" = 6 ]
    [ "$(asked instance)" = 2 ]
    stop giver
    giver_start --old
    s3_params[7]=metadata_endpoint=$giver
    run -0 ufs s3://data get "dir/object 3+"
    stop giver
    run -1 ufs --deadline 2 s3://data stat "dir/object 3+"
    has "no keys for s3://data: PUT $giver/latest/api/token"
    # Only at an address that was given, and not where the host says no.
    s3_params=("${s3_params[@]:0:6}")
    AWS_EC2_METADATA_SERVICE_ENDPOINT=$giver run -1 ufs s3://data stat "dir/object 3+"
    has "AWS_EC2_METADATA_DISABLED is set where this program runs"
}

@test "the role of a container: its address and authorization come from the environment" {
    checker
    giver_start --identity of-the-task
    s3_params+=(--param credentials=instance)
    export AWS_CONTAINER_CREDENTIALS_FULL_URI=$giver/container AWS_CONTAINER_AUTHORIZATION_TOKEN=of-the-task
    run -0 ufs s3://data get "dir/object 3+"
    echo of-another >authorization
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=$PWD/authorization run -1 ufs s3://data get "dir/object 3+"
    has "$giver/container: status 401"
    AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.2:$giver_port/container run -1 ufs s3://data get "dir/object 3+"
    has "is neither https nor on this host"
    unset AWS_CONTAINER_CREDENTIALS_FULL_URI
    s3_params+=(--param metadata_endpoint="$giver")
    AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/container run -0 ufs s3://data get "dir/object 3+"
}

@test "credentials=web-identity: the token in a file is changed for keys" {
    checker
    giver_start --identity "a token/with=signs"
    s3_params+=(--param credentials=web-identity)
    run -1 ufs s3://data stat x
    has "AWS_ROLE_ARN is not set where this program runs"
    echo "a token/with=signs" >identity
    export AWS_ROLE_ARN=$ROLE AWS_WEB_IDENTITY_TOKEN_FILE=$PWD/identity AWS_ENDPOINT_URL_STS=$giver
    run -0 ufs s3://data get "dir/object 3+"
    [ "$(asked "role $ROLE curvine")" = 1 ]
    echo another >identity
    run -1 ufs s3://data stat x
    has "$giver: InvalidIdentityToken: not one of ours"
    printf '%020100d' 0 >identity
    run -1 ufs s3://data stat x
    has "read the token file '$PWD/identity': File too large"
    rm identity
    run -1 ufs s3://data stat x
    has "read the token file '$PWD/identity': No such file"
}

@test "credentials=profile: keys, a process or a role of this host's own files" {
    checker
    giver_start
    s3_params+=(--param credentials=profile)
    export AWS_CONFIG_FILE=$PWD/config AWS_SHARED_CREDENTIALS_FILE=$PWD/credentials AWS_ENDPOINT_URL_STS=$giver
    echo identity >identity
    cat >give <<'END'
echo '{"Version": 1, "AccessKeyId": "K1", "SecretAccessKey": "S1", "SessionToken": "T1"}'
END
    printf '[default]\naws_access_key_id=K1\naws_secret_access_key=S1\naws_session_token=T1\n' >credentials
    cat >config <<END
[profile process]
credential_process = sh '$PWD/give'
[profile role]
role_arn = $ROLE
role_session_name = of-ours
web_identity_token_file = $PWD/identity
[profile broken]
credential_process = echo before >&2; echo 'no hunter2, sorry' >&2; exit 3
[profile slow]
credential_process = sleep 1000
[profile browser]
sso_session = x
END
    run -0 ufs s3://data get "dir/object 3+"
    run -0 ufs --param profile=process s3://data get "dir/object 3+"
    run -0 ufs --param profile=role s3://data get "dir/object 3+"
    [ "$(asked "role $ROLE of-ours")" = 1 ]
    run -1 ufs --param profile=broken s3://data get "dir/object 3+"
    has "profile 'broken': credential_process: it ended with status 3: no hunter2, sorry"
    run -1 ufs --param profile=nobody s3://data get "dir/object 3+"
    has "profile 'nobody': there is none in ~/.aws where this program runs"
    run -1 ufs --param profile=browser s3://data get "dir/object 3+"
    has "aws configure export-credentials --profile NAME --format process"
    AWS_PROFILE=process run -0 ufs s3://data get "dir/object 3+"
    # Who waits for one that hangs ends in time, and so does it.
    run -1 ufs --deadline 1 --param profile=slow s3://data get "dir/object 3+"
    has "its keys did not come in time"
    run ! pgrep -f "^sleep 1000$" -s 0
}

@test "keys that expire are renewed before, by one question for all who need them" {
    s3_start data
    head -c 4000000 /dev/urandom >in
    s3_put data o in
    giver_start --life 4
    printf '%s\n%s\n' "$s3_access" "$s3_secret" >keys
    # 16 pieces, each sent again every second until the first 100 requests are over: longer than a pair lives.
    s3_proxy --method GET --status 503 --retry-after 1 --count 100
    s3_params=(--param endpoint="$s3_proxy_endpoint" --param region=eu-test-1 --param credentials=instance
        --param metadata_endpoint="$giver")
    : >out
    began=$SECONDS
    ufs --deadline $((60 * ${CV_PATIENCE:-1})) --pieces 16 --length 4000000 s3://data get o 1<>out
    cmp in out
    [ "$(asked instance)" -ge 2 ]
    [ "$(asked instance)" -le $(((SECONDS - began) / 2 + 3)) ] # once in half a pair's life
}

@test "keys that the service refuses are fetched once more" {
    checker
    giver_start
    printf 'K0\nS0\nT0\n' >keys
    s3_params+=(--param credentials=instance --param metadata_endpoint="$giver")
    run -1 ufs s3://data list
    has "InvalidToken"
    [ "$(asked instance)" = 2 ] # once more, in vain
}

@test "a token of the environment is not joined to a pair of keys that is given" {
    s3_start data
    echo x | s3_put data o -
    AWS_SESSION_TOKEN=of-others run -0 ufs s3://data get o
    run -1 ufs --param credentials=none s3://data get o
    has "exclude each other"
    s3_params=("${s3_params[@]:0:4}")
    AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret run -0 ufs s3://data get o
    AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret run -1 ufs --param credentials=none s3://data get o
    run -1 ufs --param credentials=else s3://data get o
    has "expected profile, web-identity, instance or none"
}

@test "cv mount finds keys as other tools do, says where, and stores them or where each host finds them" {
    s3_start data
    s3_fill data d/ 3
    cluster_start --capacity 1GiB
    export AWS_CONFIG_FILE=$PWD/config AWS_SHARED_CREDENTIALS_FILE=$PWD/credentials
    printf '[work]\naws_access_key_id=%s\naws_secret_access_key=%s\n' "$s3_access" "$s3_secret" >credentials
    printf '[profile work]\nregion=%s\nendpoint_url=%s\n[profile bare]\nregion=x\n' "$s3_region" "$s3_endpoint" >config
    run -0 c mount s3://data :/work --param profile=work
    has "access_key taken from the profile 'work' of $PWD/credentials"
    has "endpoint taken from the profile 'work'"
    lacks "$s3_secret"
    [ "$(c fs cat :/work/d/000001)" = d/000001 ]
    AWS_PROFILE=work run -0 c mount s3://data :/work2
    AWS_PROFILE=nobody run -2 c mount s3://data :/nobody
    has "there is no profile 'nobody' in ~/.aws"
    # The cluster began without these files: only who types has them.
    run -1 c mount s3://data :/hosts --param credentials=profile --param profile=work --param endpoint="$s3_endpoint"
    has "profile 'work': there is none in ~/.aws where this program runs"
}

@test "a cluster reads on while the keys of its hosts are replaced at the store" {
    s3_start data
    for i in {0..9}; do head -c 3000000 /dev/urandom >f$i; s3_put data f$i f$i; done
    giver_start --life 8
    key_of() { # N: the store takes this one, too, and gives what it may read
        s3_user "reader$1"
        printf 'reader%s\nof-reader%s\n' "$1" "$1" >keys.new
        mv keys.new keys
    }
    key_of 0
    cluster_start --capacity 1GiB
    run -0 c mount s3://data :/s --param endpoint="$s3_endpoint" --param region=$s3_region --param credentials=instance \
        --param metadata_endpoint="$giver" --param prefetch=no # so that each file is fetched with its own key
    for i in {1..9}; do
        key_of $i
        s3_admin delete-user --access "reader$((i - 1))"
        c fs cat :/s/f$i | cmp - f$i
    done
    [ "$(asked instance)" -ge 10 ]
}
