# A mount of a slow bucket: `load slow` after `load lib` and `load s3`.
# shellcheck disable=SC2154
# shellcheck source=tests/system/mock.bash
. "$CV_ROOT/tests/system/mock.bash"

setup_file() {
    s3_install
}

teardown() {
    rm -f rule
    ! mountpoint -q m || c umount --force "$PWD/m"
    cluster_remove
    end_started
}

# The keys wide/0000000 and so on, and the lines of the file "small".
wide_start() { # COUNT PAGE_SECONDS [THROTTLED_PERCENT]
    echo small/old >small
    mock_start wide --objects small --numbered wide/%07d "$1" --page-seconds "$2" --throttle "${3:-0}"
}

# While the file "rule" exists, its words are the fault.
ruled_start() { # [OPTION...]
    s3_start data
    s3_proxy --rules rule "$@"
    s3_params[1]=endpoint=$s3_proxy_endpoint
}

mount_with() { # DEADLINE [OPTION...]
    cluster_new
    cluster_start --capacity 1GiB
    c config set "fuse.deadline_ms=$1"
    c mount s3://data :/s "${s3_params[@]}" "${@:2}"
    mkdir m
    c mount :/s "$PWD/m"
}
