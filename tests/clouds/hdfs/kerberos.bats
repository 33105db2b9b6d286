#!/usr/bin/env bats
# HDFS with Kerberos and two NameNodes. Tickets and delegation tokens end after seconds.
# run-bats: 150 s

load ../../system/lib
load ../../system/stores
load hadoop

# A NameNode loads its web classes at the first request. On a busy machine that takes longer than a client waits for a token.
setup_file() {
    secure_cluster
    local -x KRB5_CONFIG=$PWD/krb5.conf KRB5_CLIENT_KTNAME=$PWD/etl.keytab KRB5CCNAME=MEMORY:
    until_ok 60 answers "$ONE" urlString
    until_ok 60 answers "$TWO" StandbyException
}

answers() { curl -sS --max-time 120 --negotiate -u : "http://localhost:$1/webhdfs/v1/?op=GETDELEGATIONTOKEN" | grep "$2"; }

# With the variables of the packaged units.
with_keytab() {
    # shellcheck disable=SC2046
    export $(sed -n "s|^Environment=\(KRB5.*\)/etc/curvine/krb5|\1$BATS_FILE_TMPDIR/etl|p" "$CV_ROOT/systemd/cv-worker.service")
    export KRB5_CONFIG=$BATS_FILE_TMPDIR/krb5.conf
    uri=webhdfs://localhost:$TWO,localhost:$ONE params=(--param credentials=kerberos)
    store mkdir "test$BATS_TEST_NUMBER"
    uri+=/test$BATS_TEST_NUMBER
    samples
}

rest() { curl -sSf --negotiate -u : -X "$1" "http://localhost:$ONE/webhdfs/v1/?op=$2"; }

keep_renewing() { while rest PUT "RENEWDELEGATIONTOKEN&token=$1"; do sleep 1; done; }

@test "a keytab: conditions, resuming, renames, appends; a proxy user" {
    with_keytab
    check_conditions
    check_resuming
    check_renames
    refused "user=guest" --param=user=guest put theirs small
    refused "not allowed to impersonate" --param=user=hdfs check
}

@test "a ticket cache; without a ticket the error says what is missing" {
    with_keytab
    export KRB5CCNAME=FILE:$PWD/tickets KRB5_CLIENT_KTNAME=$PWD/none
    refused "KRB5_CLIENT_KTNAME" check
    has "credentials were"
    kinit -l 1h -kt "$BATS_FILE_TMPDIR/etl.keytab" etl
    store put small small
    holds small small
    params=()
    refused "credentials=kerberos" get small
}

@test "a delegation token that was given" {
    with_keytab
    token=$(rest GET GETDELEGATIONTOKEN | jq -r .Token.urlString)
    params=(--param delegation_token="$token")
    start renewer keep_renewing "$token"
    store --attributes=600:0:0:0 put large large
    rest PUT "RENEWDELEGATIONTOKEN&token=$token"
    holds large large
    stop renewer KILL
    rest PUT "CANCELDELEGATIONTOKEN&token=$token"
    refused "get a new delegation_token" get large
    lacks "$token"
}

@test "a cluster writes and reads across three expiries of tickets and tokens, and a failover in each" {
    with_keytab
    KRB5_TRACE=$PWD/trace cluster_start --capacity 1GiB
    cv --dir c mount --rw "$uri" :/w "${params[@]}"
    cv --dir c mount "$uri" :/r "${params[@]}" --param max_staleness=0
    n=0
    for node in 1 0 1; do
        echo $node >"$BATS_FILE_TMPDIR/active"
        for ((until = SECONDS + LIFE; SECONDS <= until; n++)); do
            cv --dir c fs put small :/w/$n >/dev/null
            cv --dir c fs cat :/r/$n | cmp - small
        done
        activate $node
    done
    [ "$(grep -c 'Getting initial credentials' trace)" -ge 6 ]
    run ! grep -E 'delegation=|token=' c/log/*
}
