#!/usr/bin/env bats
# How a bucket is reached (endpoint, region, certificates, proxies), and what is said when it refuses.
# run-bats: 15 s, long
load ../lib
load ../mock
load ../s3
: "${CV_TOOLS:=$CV_ROOT/build/tools}"

setup_file() {
    s3_install
}

teardown() {
    cluster_stop
    end_started
}

checker() { # [OPTION...]: each test names the endpoint
    checker_start K S T "$@"
    s3_params=("${s3_params[@]:2}")
}

ufs() {
    "$CV_TOOLS/cv-ufs" "${s3_params[@]}" --deadline $((10 * ${CV_PATIENCE:-1})) "$@"
}

OBJECT="dir/object 3+"

@test "an endpoint may have a path, as behind a gateway" {
    checker --below /gate/way
    for end in "" /; do
        run -0 ufs --param endpoint="http://127.0.0.1:$s3_port/gate/way$end" s3://data get "$OBJECT"
        [ "$output" = "content of 3" ]
        run -0 ufs --param endpoint="http://127.0.0.1:$s3_port/gate/way$end" s3://data list dir/
        [ "${#lines[@]}" = 6 ]
    done
    run -1 ufs --param endpoint="http://127.0.0.1:$s3_port/gate?x=1" s3://data check
    has "only a host, a port and a path can be given"
}

@test "a service that is in another region says which: requests go on there" {
    checker
    s3_params[1]=region=us-east-1
    s3_params+=(--param endpoint="http://127.0.0.1:$s3_port")
    run -0 ufs s3://data get "$OBJECT"
    [ "$output" = "content of 3" ]
    run -0 ufs s3://data stat "$OBJECT" # its first answer has no body to say so in
    cluster_start --capacity 1GiB
    run -0 c mount s3://data :/s "${s3_params[@]}"
    has "the bucket is in region eu-test-1"
    [ "$(c fs cat ":/s/$OBJECT")" = "content of 3" ]
}

@test "a certificate of one's own CA is taken by ca_file, or by insecure; the message says so" {
    openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out ca.pem -days 2 -subj /CN=localhost \
        -addext subjectAltName=DNS:localhost 2>/dev/null
    cat ca.pem key.pem >both.pem
    checker --tls both.pem
    s3_params+=(--param endpoint="https://localhost:$s3_port")
    run -1 ufs --counters s3://data get "$OBJECT"
    has "if your own CA signed its certificate, give ca_file"
    has " retries 0" # no use in trying again
    run -0 ufs --param ca_file="$PWD/ca.pem" s3://data get "$OBJECT"
    run -0 ufs --param insecure=yes s3://data get "$OBJECT"
    run -1 ufs --param ca_file="$PWD/nowhere.pem" s3://data get "$OBJECT"
    has "No such file"
    run -1 ufs --param insecure=maybe s3://data get "$OBJECT"
    has "expected yes or no"
}

@test "no_proxy counts as for curl" {
    checker
    s3_params+=(--param endpoint="http://[::ffff:127.0.0.1]:$s3_port")
    export http_proxy=http://127.0.0.1:$(free_port) # nobody is there
    run -1 ufs --deadline 2 s3://data get "$OBJECT"
    for names in ::ffff:127.0.0.1 "other,::ffff:127.0.0.1" "*"; do
        NO_PROXY=$names run -0 ufs s3://data get "$OBJECT"
        NO_PROXY=other no_proxy=$names run -0 ufs s3://data get "$OBJECT"
    done
    s3_params[9]=endpoint=http://127.0.0.1:$s3_port
    NO_PROXY=other run -0 ufs s3://data get "$OBJECT" # this host never needs one
}

@test "refusals name their cause" {
    s3_start data
    echo x | s3_put data images/train/1.jpg -
    echo x | s3_put data readme.txt -
    run -1 ufs s3://data/imagse/train check
    has "nothing in the bucket is below 'imagse/train/'"
    run -1 ufs s3://data/readme.txt check
    has "'readme.txt' is an object, not a directory"
    run -0 ufs s3://data/images/train check
    refusal() { # SAYS OPTION...
        s3_proxy --count 9 --method GET "${@:2}"
        run -1 ufs --param endpoint="$s3_proxy_endpoint" s3://data get readme.txt
        has "$1"
        stop proxy
        rm proxy.log
    }
    refusal "the object is archived: restore it first" --status 403 --code InvalidObjectState
    refusal "the keys may not read this: the policy must allow s3:GetObject" --status 403
    refusal "this host's clock is 20 minutes fast" --status 403 --code RequestTimeTooSkewed --late 1200
    s3_proxy --count 9 --status 403
    run -1 ufs --param endpoint="$s3_proxy_endpoint" s3://data check
    has "its policy must allow s3:ListBucket"
    s3_params=("${s3_params[@]:0:4}")
    run -1 ufs s3://data check
    has "no keys were found, so the request was not signed"
}
