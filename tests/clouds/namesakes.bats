#!/usr/bin/env bats
# Five stores have the bucket "data". The name of each object says which store it is meant for, and who wrote it.
# A job writes two objects, removes one and reads the other. "make clouds" builds the wheel, the jar and the job in Rust.
# run-bats: 200 s

load ../system/lib
load ../system/s3
load clouds

setup_file() {
    install_connectors
    s3_install
    cd "$BATS_FILE_TMPDIR" || return
    MAKEFLAGS='' mvn -q -B -f "$BATS_TEST_DIRNAME/namesakes/pom.xml" dependency:build-classpath -Dmdep.outputFile="$PWD/jars"
    JARS=$PWD:$(echo "$CV_ROOT"/sdk/java/target/curvine-hadoop-*.jar):$(cat jars)
    export JARS
    javac -proc:none -cp "$JARS" -d . "$BATS_TEST_DIRNAME/namesakes/Namesakes.java"
    echo "127.0.0.1 localhost $HOSTNAME" >hosts # Java finds no other host
}

teardown() { end_cloud_test; }

string_of() { echo "DefaultEndpointsProtocol=http;AccountName=$1;AccountKey=$ACCOUNT_KEY;BlobEndpoint=${endpoint/tester/$1}"; }

in_shell_of() { # STORE COMMAND...
    local -A services=([one]=$s3_endpoint [two]=http://$two [gateway]=$AWS_ENDPOINT_URL)
    (
        export CURVINE_CONFIG=$PWD/c/curvine.yaml XDG_CACHE_HOME=$PWD AWS_ALLOW_HTTP=true AZURE_ALLOW_HTTP=true
        export AWS_REGION=$s3_region AWS_DEFAULT_REGION=$s3_region
        case $1 in
        one | two) export AWS_ENDPOINT_URL=${services[$1]} AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret ;;
        tester | other)
            export AZURE_STORAGE_ACCOUNT_NAME=$1 AZURE_STORAGE_ACCOUNT_KEY=$ACCOUNT_KEY AZURE_STORAGE_USE_EMULATOR=true
            export AZURITE_BLOB_STORAGE_URL=${endpoint%/*}
            AZURE_STORAGE_CONNECTION_STRING=$(string_of "$1")
            export AZURE_STORAGE_CONNECTION_STRING
            ;;
        esac
        "${@:2}" 3>&-
    )
}

python_job() { "${PYTHON[@]/sdks\/bin/connectors/bin}" mocks.namesakes "$@"; }
rust_job() { "$CV_ROOT/build/rust/debug/namesakes" "$@"; }

java_job() { # SCHEME NAME [OPTION...]
    local host=${AZURE_STORAGE_ACCOUNT_NAME:-}.dfs.core.windows.net url=s3a://data
    local options=(-Dfs.s3a.{impl=io.curvine.CachedS3AFileSystem,path.style.access=true,endpoint.region="$AWS_REGION"}
        -Dfs.s3a.aws.credentials.provider=software.amazon.awssdk.auth.credentials.EnvironmentVariableCredentialsProvider)
    [ "$1" = s3 ] || url=abfs://data@$host options=(-Dfs.abfs.impl=io.curvine.CachedFileSystem
        -Dfs.azure.{abfs.endpoint."$host"="127.0.0.1:$port",account.key."$host"="$ACCOUNT_KEY"}
        -Dfs.azure.{always.use.https=false,account.hns.enabled=false,fns.account.service.type=BLOB}
        -Dfs.azure.{networking.library=JDK_HTTP_URL_CONNECTION,io.retry.max.retries=2})
    java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Djdk.net.hosts.file="$BATS_FILE_TMPDIR/hosts" \
        -Dfs.cv.fallback_after_ms=60000 "${options[@]}" "${@:3}" -cp "$JARS" Namesakes "$url/$2"
}

# These two name the service "two" otherwise, in the shell of "one".
property_job() { java_job "$@" -Daws.endpointUrlS3="http://$two"; }
profile_job() {
    printf '[default]\nendpoint_url = http://%s\n' "$two" >profile
    unset AWS_ENDPOINT_URL
    AWS_CONFIG_FILE=$PWD/profile java_job "$@"
}

# S3A's own request would fail, since Java finds no other host.
POINT=arn:aws:s3:us-east-1:123456789012:accesspoint/point
point_job() {
    unset AWS_ENDPOINT_URL
    java_job "$@" -Dfs.s3a.{bucket.data.accesspoint.arn=$POINT,endpoint="$s3_endpoint"}
}

names_in() { grep -o 'for-[a-z]*-by-[a-z]*' | sort -u | paste -sd' '; }
has_only() { diff <(names_in) <(printf "for-$1-by-%s\n" "${@:2}" | names_in); } # STORE WRITER...

@test "two services, two accounts and a gateway have the bucket data: each gets only its own requests" {
    local sdks=(python java rust)
    cloud azurite
    endpoint=${endpoint/tester/other} sdk make
    s3_start data
    two=127.0.0.1:$(free_port)
    mkdir -p two.data/data
    start two "$CV_ROOT/tests/s3/serve" "$two" two.
    until_ok 20 is_listening "${two#*:}"
    eval "$(cluster_start --gateway --capacity 256MiB)"
    c fs mkdir :/data
    c mount --mode fs s3://data :/one "${s3_params[@]}"
    c mount --mode fs az://data :/tester --param connection_string="$(string_of tester)"
    for path in :/one :/tester; do c sync pause $path; done

    for sdk in "${sdks[@]}"; do
        run -1 in_shell_of two "${sdk}_job" s3 "for-nobody-by-$sdk"
        has aliases=none
    done
    run -1 in_shell_of one point_job s3 for-nobody-by-point
    has aliases=none
    c mount update :/one --param aliases=$POINT
    in_shell_of one point_job s3 for-one-by-point
    for path in :/one :/tester; do c mount update $path --param aliases=none; done
    for sdk in "${sdks[@]}"; do
        for store in one two gateway; do in_shell_of $store "${sdk}_job" s3 "for-$store-by-$sdk"; done
        for store in tester other; do in_shell_of $store "${sdk}_job" az "for-$store-by-$sdk"; done
    done
    for way in property profile; do in_shell_of one ${way}_job s3 for-two-by-$way; done
    run ! grep -E 'PUT.*/for-(one|tester)' s3.log azurite-emulator.log

    run -1 c mount s3://data :/one
    run -1 in_shell_of other c mount az://data :/tester
    run -1 c backup s3://data/for-nobody-by-backup
    c backup s3://data/for-two-by-backup --param endpoint="http://$two" "${s3_params[@]:2}"
    c copy s3://data/for-two-by-backup az://data/for-other-by-copy --from-param endpoint="http://$two" \
        --from-param={access_key="$s3_access",secret_key="$s3_secret"} --to-param connection_string="$(string_of other)"
    for path in :/one :/tester; do
        c sync resume $path
        c sync flush $path
    done
    has_only one "${sdks[@]}" point <s3.log
    has_only two "${sdks[@]}" property profile backup <two.log
    c fs ls :/data | has_only gateway "${sdks[@]}"
    grep " /tester/" azurite-emulator.log | has_only tester "${sdks[@]}"
    grep " /other/" azurite-emulator.log | has_only other "${sdks[@]}" copy
}
