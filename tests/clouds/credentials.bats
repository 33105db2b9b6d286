#!/usr/bin/env bats
# Each kind of credential: our request is that of the maker's SDK, work goes on across its expiries, and no secret is shown.
# run-bats: 300 s

load ../system/lib
load ../system/stores
load clouds

teardown() { end_cloud_test; }

files() {
    samples
    printf hush+proof >token
    openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out principal.pem -days 2 -subj /CN=principal 2>/dev/null
    cat key.pem >>principal.pem
    here=http://127.0.0.1:$port
}

google_file() { # FILTER of jq
    (umask 077 && jq -n --arg here "$here" --arg tls "https://localhost:$tls" --arg file "$PWD/token" --rawfile key key.pem "$1" >google.json)
    export GOOGLE_APPLICATION_CREDENTIALS=$PWD/google.json
}

# Sets the environment, and in $asks the parameters that must be typed.
identity_of() { # KIND
    local federated='{type: "external_account", audience: "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/p/providers/k",
        subject_token_type: "urn:ietf:params:oauth:token-type:jwt", token_url: "\($here)/id/sts", credential_source: {file: $file}}'
    unset "${!AZURE_@}" "${!IDENTITY_@}" "${!GOOGLE_@}" "${!ALIBABA_@}"
    export AZURE_TENANT_ID=tenant AZURE_CLIENT_ID=client AZURE_AUTHORITY_HOST=$here/id/ GCE_METADATA_HOST=127.0.0.1:$port
    asks=()
    [[ $1 != *-instance && $1 != *-app ]] || asks=(--param credentials=instance)
    case $1 in
    azure-secret) export AZURE_CLIENT_SECRET=hush+proof ;;
    azure-certificate) export AZURE_CLIENT_CERTIFICATE_PATH=$PWD/principal.pem ;;
    azure-pod) export AZURE_FEDERATED_TOKEN_FILE=$PWD/token ;;
    azure-instance) export AZURE_POD_IDENTITY_AUTHORITY_HOST=$here ;;
    azure-app) export IDENTITY_ENDPOINT=$here/id/app IDENTITY_HEADER=hush ;;
    google-key) google_file '{type: "service_account", client_email: "a@b", private_key_id: "7", private_key: $key, token_uri: "\($here)/id/token"}' ;;
    google-user) google_file '{type: "authorized_user", client_id: "c", client_secret: "hush+proof", refresh_token: "hush+proof", token_uri: "\($here)/id/token"}' ;;
    google-pod) google_file "$federated" ;;
    google-other)
        google_file "$federated"' + {service_account_impersonation_url: "\($tls)/id/serviceAccounts/a@b:generateAccessToken",
            service_account_impersonation: {token_lifetime_seconds: 900}}'
        asks=(--param ca_file="$PWD/tls/ca.pem")
        ;;
    oss-pod) export ALIBABA_CLOUD_{ROLE_ARN=acs:ram::1:role/r,OIDC_PROVIDER_ARN=acs:ram::1:oidc-provider/p,OIDC_TOKEN_FILE="$PWD/token",STS_ENDPOINT="$here"} ;;
    oss-instance) asks+=(--param metadata_endpoint="$here") ;;
    esac
}

asked_since() { tail -n +$(($1 + 1)) "$log" | grep '^token' | sort -u; }

shows_no_secret() {
    { c mount --json && c mount -o wide && c sync errors --json && cat c/log/*; } >>shown
    c local status --json | jq -r '.[].pid // empty' | xargs ps -o args= >>shown
    run ! grep -E "hush|${ACCOUNT_KEY:0:20}|sig=|PRIVATE KEY" shown
}

LIFE=4

lasts() { # CLOUD KIND...
    local kind seen n until
    mkdir tls
    (cd tls && certificate)
    tls=$(free_port)
    cloud "$1" --life $LIFE --tls "$tls"
    log=$1.log
    files
    for kind in "${@:2}"; do
        echo "== $kind"
        identity_of "$kind"
        seen=$(wc -l <"$log")
        REQUESTS_CA_BUNDLE=tls/ca.pem "${PYTHON[@]}" mocks.sign_in "$kind" "$port"
        asked_since "$seen" >theirs
        seen=$(wc -l <"$log")
        cluster_start --capacity 1GiB >/dev/null
        c mount --rw "$uri/$kind" :/w "${place[@]}" "${asks[@]}" &>shown || { cat shown; false; }
        c fs put small :/w/first
        c mount "$uri/$kind" :/r "${place[@]}" "${asks[@]}" --param max_staleness=0 &>>shown
        for ((n = 0, until = SECONDS + 3 * LIFE + 1; SECONDS <= until; n++)); do
            c fs put small ":/w/$n" >/dev/null
            c fs mv ":/w/$n" ":/w/moved$n"
            c fs cat ":/r/moved$n" | cmp - small
        done
        asked_since "$seen" | diff theirs -
        shows_no_secret
        cv local down --force --dir c 3>&- >/dev/null
        rm -r c
    done
}

@test "Azure: a secret, a certificate, a workload identity, managed identities" {
    lasts az azure-{secret,certificate,pod,instance,app}
}

@test "Google: a key, a user, a workload identity, impersonation, an instance" {
    lasts gs google-{key,user,pod,other,instance}
}

@test "Alibaba: the RAM roles of a pod and of an instance" {
    lasts oss oss-{pod,instance}
}

@test "Azure: connection strings and signatures replace each other; refusals name their cause and end" {
    cloud az
    files
    sas=$(sdk sas racwdl)
    cluster_start --capacity 1GiB
    AZURE_STORAGE_CONNECTION_STRING="AccountName=tester;AccountKey=$ACCOUNT_KEY;BlobEndpoint=$endpoint;" c mount --rw az://data :/w &>shown
    c fs put large :/w/a
    AZURE_STORAGE_CONNECTION_STRING="BlobEndpoint=$endpoint/;SharedAccessSignature=$sas" c mount update :/w &>>shown
    c fs mv :/w/a :/w/b
    holds b large
    params=("${place[@]}")
    refused "no credentials were found" check
    run -0 store --counters --param=sas_token="?$sas" --base="$(store --param=sas_token="$sas" stat b | awk '{ print $2 ":" $3 }'):b" copy d
    has "sent 0"
    refused "needs the permissions" --param=sas_token="$(sdk sas rl)" put e small
    echo "$output" >>shown
    refused "check account and key" --param=account_key=AAAA check
    params+=(--param tenant_id=tenant --param client_id=client --param authority_host="$here/id")
    refused "invalid_client: No such secret." --param=client_secret=hush-wrong check
    echo "$output" >>shown
    touch revoked
    refused "of the account's tenant" --param=client_secret=hush+proof check
    [ "$(grep -c ^token az.log)" -le 5 ]
    shows_no_secret
}

@test "an administrator of a subtree directs no token that is not his own" {
    cloud az
    files
    identity_of azure-pod
    cluster_start --capacity 1GiB
    c fs mkdir :/t
    c auth add team --role admin --subtree :/t --file team.key
    team() { CURVINE_KEY_FILE=$PWD/team.key c "$@"; }
    run -1 team mount --rw az://data :/t/a "${place[@]}" --param credentials=web-identity
    has "hosts' own token"
    run ! grep ^token az.log
    c mount --rw az://data :/t/a "${place[@]}" --param credentials=web-identity
    unset "${!AZURE_@}"
    team mount update :/t/a --param max_staleness=1h
    run -1 team mount update :/t/a --param endpoint="$endpoint/"
    has "hosts' own token"
    sas=$(sdk sas racwdl)
    c mount update :/t/a --param sas_token="$sas"
    run -1 team mount update :/t/a --param endpoint="$endpoint/"
    has "stored sas_token"
    team mount update :/t/a --param endpoint="$endpoint/" --param sas_token="$sas"
}

@test "Google: keys of another kind change the API only on request" {
    cloud gs
    files
    identity_of google-key
    cluster_start --capacity 1GiB
    c mount --rw gs://data :/w --param endpoint="$endpoint"
    run -1 c mount update :/w --param access_key=a --param secret_key=b
    has "then add --param api=s3"
    identity_of google-user
    c mount update :/w
}
