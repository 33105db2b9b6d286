# Typing pages of the manual as they stand, against a real S3 server: `load manual` after `load lib` and `load s3`.
#
#   begin [OPTION...]    the buckets "bucket", "old" and "new" with their keys in AWS_*, and a cluster of cv local up with these options
#   typed PART [SED]     run the indented lines of that part (tests/support/manual-part) after that edit, and print what they say. /mnt lies in the test's directory.
#                        It fails unless they print what the part shows (shown.bash)
# shellcheck disable=SC2154

. "$CV_ROOT/tests/system/shown.bash"

setup_file() {
    s3_install
}

teardown() {
    cluster_remove
    end_started
}

begin() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    s3_start bucket old new
    cluster_new
    cluster_start --capacity 512MiB "$@" >up.log 2>&1
    export CURVINE_CONFIG=$CLUSTER/curvine.yaml AWS_ENDPOINT_URL=$s3_endpoint AWS_REGION=$s3_region
    export AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret
}

typed() {
    if [ "$1" = ../README ]; then cat "$CV_ROOT/README.md"; else "$CV_ROOT/tests/support/manual-part" "$1"; fi >typed.md || return
    sed -n 's/^    //p' typed.md | sed -E "${2:-}" |
        sed "s|/mnt/|$PWD/mnt/|g; s/BUCKET/bucket/; s/OLD/old/; s/NEW/new/" >typed.sh
    bash -euo pipefail -x typed.sh >typed.log 2>&1 3>&- || { cat typed.log; return 1; }
    cat typed.log
    [ "$1" = ../README ] || shown "$1" typed.log
}
