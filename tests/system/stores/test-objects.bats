#!/usr/bin/env bats
# The check of a writable store writes a test object. A check that fails or is interrupted must not leave it there.
# run-bats: 30 s
load ../lib
load ../mock
load ../s3
load ../stores

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    declare -gA started=()
    mock_start s3
    echo 'touch held; while [ -e held ]; do sleep 0.05; done' >hold
    chmod +x hold
}

teardown() {
    rm -f hold held
    [ ! -d c ] || cluster_stop
    end_started
}

proxy() { # OPTION...
    s3_proxy "$@"
    params[1]=endpoint=$s3_proxy_endpoint
}

bucket_is_empty() {
    local objects uploads
    objects=$(curl -sSf "$s3_endpoint/data?list-type=2") && uploads=$(curl -sSf "$s3_endpoint/data?uploads") || return
    echo "$objects $uploads"
    [[ $objects$uploads != *"<Key>"* ]]
}

# The bucket has the object, and the leader waits for the response.
start_attaching() {
    proxy --method PUT --lose --then './hold'
    cluster_start --capacity 1GiB
    start attaching cv --dir c mount "$uri" :/s --rw "${params[@]}"
    until_ok 20 test -e held
    run ! bucket_is_empty
}

@test "the leader deletes its test object after cv mount was killed" {
    start_attaching
    stop attaching KILL
    rm held
    until_ok 20 bucket_is_empty
}

@test "a leader that is stopped deletes its test object" {
    start_attaching
    kill "$(pid_of master)"
    until_ok 20 bucket_is_empty
}

@test "a worker that has no more time for cv doctor deletes its test object" {
    proxy --rules rules
    cluster_start --capacity 1GiB
    c mount "$uri" :/s --rw "${params[@]}"
    echo '--method PUT --lose --then ./hold' >rules
    run c doctor
    [ "$(grep -c '^PUT .*probe.* hurt' proxy.log)" -ge 2 ]
    rm rules held
    until_ok 20 bucket_is_empty
}

@test "a PUT without a response is followed by a DELETE, and by a warning, since the store may execute it later" {
    proxy --method PUT --count 1000 --lose
    refused "a test object may be left (.curvine-upload-probe-" --deadline=2 probe
    grep -q '^PUT .* 200' s3.log
    bucket_is_empty
}

@test "a check that times out at a conditional request fails, and leaves nothing" {
    proxy --method DELETE --count 2 --then '[ -e first ] || exec touch first; ./hold'
    refused DEADLINE --deadline=3 probe
    [ -e held ]
    lacks "may be left"
    bucket_is_empty
}

@test "the check of multipart uploads leaves neither its object nor its upload" {
    proxy --method POST,DELETE --path uploadId --count 2 --wait 0.3 --then '[ -e held ] || ./hold'
    refused DEADLINE --deadline=3 --identity=none probe
    [ -e held ]
    bucket_is_empty
}

@test "a test object that cannot be deleted is named" {
    echo 'echo --method DELETE --status 403 >rules' >deny
    chmod +x deny
    echo '--method PUT --then ./deny' >rules
    proxy --rules rules
    refused "a test object may be left (.curvine-upload-probe-" probe
    has AccessDenied
}

@test "cv bench ufs deletes its object after an upload without a response, and names the cause" {
    proxy --method PUT --count 1000 --lose
    run -4 cv bench ufs "$uri" --only store --size 1MiB --timeout 2s "${params[@]}"
    grep -q '^PUT .*cv-bench-.* 200' s3.log
    lacks "out of memory"
    bucket_is_empty
}
