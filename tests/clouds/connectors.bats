#!/usr/bin/env bats
# gs:// and az:// through the cache, with fsspec's usual connectors. It needs the wheel of "make python-wheel".
# run-bats: 60 s

load ../bats/lib
load ../bats/s3
load clouds

setup_file() {
    local pip=("$CLOUDS/connectors/bin/pip" install -q --disable-pip-version-check --no-compile)
    [ -d "$CLOUDS/connectors" ] || python3 -m venv "$CLOUDS/connectors"
    "${pip[@]}" adlfs==2026.8.0 gcsfs==2026.12.0 s3fs==2026.9.0 azure-storage-blob==12.26.0 # Azurite lacks the newest version of the API
    "${pip[@]}" --no-deps --force-reinstall "$CV_ROOT"/build/python/dist/*.whl
    s3_install
}

teardown() { end_cloud_test; }

keeps_its_urls() { # EMULATOR
    cloud "$1"
    cv local up --dir c --capacity 256MiB 3>&-
    c mount "$uri/in" :/in --rw "${params[@]}"
    c mount "$uri/out" :/out --mode fs "${params[@]}"
    c sync pause :/out
    # gcsfs would ask Google for the kind of the bucket.
    GCSFS_EXPERIMENTAL_ZB_HNS_SUPPORT=false CURVINE_LOCAL=$PWD/c CURVINE_CONFIG=$PWD/c/curvine.yaml XDG_CACHE_HOME=$PWD \
        "${PYTHON[@]/sdks\/bin/connectors/bin}" mocks.connector "$uri" "$endpoint" 3>&-
}

@test "gcsfs reads through the cache, and without it" { keeps_its_urls fake-gcs; }
@test "adlfs reads through the cache, and without it" { keeps_its_urls azurite; }

@test "each of their methods with a path is routed or harmless" {
    "$CLOUDS/connectors/bin/python" -B "$CV_ROOT/sdk/python/tests/connector_methods.py" gs az
}

job() {
    AWS_EC2_METADATA_DISABLED=true CURVINE_CONFIG=$PWD/c/curvine.yaml XDG_CACHE_HOME=$PWD \
        "${PYTHON[@]/sdks\/bin/connectors/bin}" mocks.namesakes "$@" 3>&-
}

# Each key says which store it is meant for.
asked_for() { grep -o 'for-[a-z]*' | sort -u | paste -sd' '; }

@test "two services, two accounts and a gateway have the bucket data: each gets only its own requests" {
    cloud azurite
    string() { echo "AccountName=$1;AccountKey=$ACCOUNT_KEY;BlobEndpoint=${endpoint/tester/$1}"; }
    s3_start data
    two=127.0.0.1:$(free_port)
    mkdir -p two/data meta
    start two "$(s3_bin)/versitygw" --port "$two" --access "$s3_access" --secret "$s3_secret" --region "$s3_region" \
        posix --sidecar "$PWD/meta" "$PWD/two"
    until_ok 20 is_listening "${two#*:}"
    eval "$(cv local up --dir c --gateway --capacity 256MiB 3>&-)"
    c fs mkdir :/data
    c mount --mode fs s3://data :/one "${s3_params[@]}"
    c mount --mode fs az://data :/tester --param connection_string="$(string tester)"
    c sync pause :/one
    c sync pause :/tester

    run -1 job for-two s3 "http://$two" "$s3_access" "$s3_secret"
    has aliases=none
    c mount update :/one --param aliases=none
    job for-one s3 "$s3_endpoint" "$s3_access" "$s3_secret"
    job for-two s3 "http://$two" "$s3_access" "$s3_secret"
    job for-gateway s3 "$AWS_ENDPOINT_URL" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"
    for account in tester other; do job for-$account az "${endpoint/tester/$account}" $account "$ACCOUNT_KEY"; done
    run ! grep -E 'PUT.*/for-(one|tester)' s3.log azurite-emulator.log

    run -1 c mount s3://data :/one
    AZURE_STORAGE_CONNECTION_STRING=$(string other) run -1 c mount az://data :/tester
    run -1 c backup s3://data/for-backup
    c backup s3://data/for-two.backup --param endpoint="http://$two" "${s3_params[@]:2}"
    c copy s3://data/for-two.backup az://data/for-other.copy --from-param endpoint="http://$two" \
        --from-param={access_key="$s3_access",secret_key="$s3_secret"} --to-param connection_string="$(string other)"
    for path in :/one :/tester; do
        c sync resume $path
        c sync flush $path
    done
    [ "$(asked_for <s3.log)" = for-one ]
    [ "$(asked_for <two.log)" = for-two ]
    [ "$(c fs ls :/data | asked_for)" = for-gateway ]
    for account in tester other; do [ "$(grep " /$account/" azurite-emulator.log | asked_for)" = for-$account ]; done
}
