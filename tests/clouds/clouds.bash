# The stores of Azure, Google and Alibaba on loopback: `load ../clouds/clouds` after `load lib`. Every secret here has the word "hush".
#
#   cloud NAME [OPTION...]   start it with the buckets "data" and "second". The options are those of mocks/serve.py. Sets
#                              uri, params   for cv-ufs and cv mount; place: the parameters without keys
#                              port, endpoint, maker
#       azurite, fake-gcs    the emulator alone
#       az, wasbs, hns, gs   behind our front, which logs to NAME.log; hns has a hierarchical namespace
#       oss                  our mock
#   sdk COMMAND...           mocks/client.py on the last one
# shellcheck disable=SC2034

CLOUDS=${CV_S3_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/curvine-tests}/clouds
ACCOUNT_KEY=$(printf 'hush%.0s' {1..16} | base64 -w0)
PYTHON=(env -u PYTHONDONTWRITEBYTECODE PYTHONPATH="$CV_ROOT/tests/clouds" PYTHONPYCACHEPREFIX="$CLOUDS/pycache" no_proxy='*' NO_GCE_CHECK=true
    GOOGLE_AUTH_TRUST_BOUNDARY_ENABLED=false "$CLOUDS/sdks/bin/python" -u -m)

sdk() { "${PYTHON[@]}" mocks.client "$maker" "$endpoint" "$@"; }

install_connectors() { # of fsspec, and our wheel
    local pip=("$CLOUDS/connectors/bin/pip" install -q --disable-pip-version-check --no-compile)
    # The python3 on the PATH is a link that ends with the run.
    [ -x "$CLOUDS/connectors/bin/python" ] || /usr/bin/python3 -m venv --clear "$CLOUDS/connectors"
    "${pip[@]}" adlfs==2026.8.0 gcsfs==2026.12.0 s3fs==2026.9.0 azure-storage-blob==12.26.0 # Azurite lacks the newest version of the API
    "${pip[@]}" --no-deps --force-reinstall "$CV_ROOT"/build/python/dist/*.whl
}

start_emulator() { # NAME
    if [ "$maker" = azure ]; then
        AZURITE_ACCOUNTS="tester:$ACCOUNT_KEY;other:$ACCOUNT_KEY" start "$1" "$CLOUDS/node/node_modules/.bin/azurite-blob" --disableTelemetry \
            --inMemoryPersistence --blobHost 127.0.0.1 --blobPort "$port"
    else
        start "$1" "$CLOUDS/fake-gcs-server" -scheme http -host 127.0.0.1 -port "$port" -backend memory
    fi
}

cloud() {
    local -A makers=([azurite]=azure [az]=azure [wasbs]=azure [hns]=azure [fake-gcs]=google [gs]=google [oss]=oss)
    local -A fronts=([az]=blob [wasbs]=blob [hns]=hierarchy [gs]=gcs [oss]=oss)
    local behind
    maker=${makers[$1]} port=$(free_port) behind=$port
    [ "$maker" = oss ] || start_emulator "$1-emulator"
    if [ -n "${fronts[$1]:-}" ]; then
        port=$(free_port)
        start "$1" "${PYTHON[@]}" mocks.serve "${fronts[$1]}" "$port" --to "$behind" "${@:2}"
        until_ok 60 grep -qx ready "$1.log"
    fi
    [ "$maker" = oss ] || until_ok 60 curl -s -o /dev/null "http://127.0.0.1:$behind"
    endpoint=http://127.0.0.1:$port
    case $maker in
    azure) uri=az://data endpoint+=/tester place=(--param account=tester) params=(--param account_key="$ACCOUNT_KEY") ;;
    google) uri=gs://data place=(--param api=native) params=() ;;
    oss)
        uri=oss://data place=(--param api=native --param region=cn-hangzhou --param addressing=path --param conditions=create)
        params=(--param access_key=tester --param secret_key=hush-of-oss)
        ;;
    esac
    [ "$1" != wasbs ] || uri=wasbs://data@tester.blob.core.windows.net
    place+=(--param endpoint="$endpoint")
    params+=("${place[@]}")
    [ "$maker" = oss ] || sdk make
}

# In a hierarchical namespace, with $sas.
ACL=user::rw-,user:bob:r--,group::---,mask::r--,other::---
restrict() { curl -sf -X PATCH -H "x-ms-acl: $ACL" -H "x-ms-owner: ann" -H "x-ms-group: web" "$endpoint/data/$1?action=setAccessControl&${sas:?}"; }
access_of() { curl -sfI "$endpoint/data/$1?$sas" | sed -En 's/^x-ms-(acl|owner|group|meta-cv_rights): (.*)\r/\2/p' | paste -sd' '; }
is_restricted() { [ "$(access_of "$1")" = "$ACL ann web" ]; }

end_cloud_test() {
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 12 ./*.log c/log/* 2>/dev/null | cut -c-300
    [ ! -d c ] || cv local down --force --dir c 3>&- || true
    end_started
}
