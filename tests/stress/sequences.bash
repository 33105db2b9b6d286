# Every short sequence of calls, held against a local directory (tests/support/tools/model/sequences.py). Load it after model.
#
#   ONLY    only the cases whose directory contains this text, such as new/truncate_to_0/write_small
#   SAMPLE  only so many cases of each test
#   SEED    another sample
# shellcheck disable=SC2154

one_worker() {
    mkdir c m2 m3 reference
    printf 'master:\n  block_bytes: %s\n  session_timeout_ms: 10s\n' "${block:-1MiB}" >c/host.yaml
    capacity=${capacity:-4GiB} up --gateway >exports
    # shellcheck disable=SC1091
    . ./exports
    pid_of worker >worker.pid
}

attach_for() { # KIND
    local mode=(--mode fs)
    case $1 in
    plain) c fs mkdir :/s; return ;;
    scratch) c mount --mode scratch :/s; return ;;
    rw) mode=(--rw) ;;
    esac
    # With O_TMPFILE, versitygw lists a temporary name beside an object for the moment in which it replaces it.
    VGW_DISABLE_OTMP=true s3_start data
    remote copy --metadata --no-check-dest --s3-no-head --transfers 8 reference b:data
    c mount s3://data :/s "${s3_params[@]}" --param fence=2s --param max_staleness=1h "${mode[@]}"
}

# The last comparison reads from the bucket through Curvine, so it also judges what the master knows of each object.
compare_after_deferred_work() { # KIND
    await_heartbeats "$(http_ports worker c/curvine.yaml)"
    c mount :/s m3
    twin compare reference m3
    [[ $1 = fs || $1 = rw ]] || { c fsck; return; }
    c trash purge :/s >/dev/null 2>&1 || true
    c --timeout 300s sync flush
    until_ok 60 twin compare reference "" --objects s3.data/data
    c fsck
    c free -r :/s
    c umount m3
    c mount :/s m3
    twin compare reference m3
}

enumerate() { # KIND OPTION...: those of model-twin. $between and $afterwards are commands
    echo "again: SAMPLE=${SAMPLE:-0} SEED=$SEED ONLY=DIRECTORY FILTER='$BATS_TEST_DESCRIPTION' tests/support/run-bats ${BATS_TEST_FILENAME#"$CV_ROOT/"}"
    local choice=(--kind "$1" --only "${ONLY:-}" --sample "${SAMPLE:-0}" --seed "$SEED" --without "$WITHOUT" "${@:2}")
    one_worker
    twin fill reference "${choice[@]}"
    attach_for "$1"
    mount_twice
    CURVINE_CONFIG=$PWD/c/curvine.yaml twin enumerate reference m,m2 "${choice[@]}" --threads 8 --cv "cv --dir c --timeout 300s" --path :/s \
        --library "${CV_BIN%/bin}/lib/libcurvine.so.0" ${between:+--between "$between"}
    ${afterwards:-}
    compare_after_deferred_work "$1"
}
