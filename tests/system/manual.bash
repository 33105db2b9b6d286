# Typing pages of the manual as they stand, against a real S3 server: `load manual` after `load lib` and `load s3`.
#
#   begin [OPTION...]    the buckets "bucket", "old" and "new" with their keys in AWS_*, and a cluster of cv local up with these options
#   typed PART [SED]     run the indented lines of that part (tests/support/manual-part) after that edit, and print what they say. /mnt lies in the test's directory.
#                        It fails unless they print what the part shows
#   shown PART FILE      fail unless FILE has each line of output that the part shows. Numbers, hosts and blanks may differ, and ... stands for any text
# shellcheck disable=SC2154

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

without_figures() {
    sed -E "s|$PWD/mnt/|/mnt/|g; s/BUCKET/bucket/g; s/OLD/old/g; s/NEW/new/g; s/\\b($(uname -n)|node[0-9])\\b/127.0.0.1/g
            s/\\b[0-9a-f]{8,}\\b/0/g; s/[0-9][0-9.,]*( ?([KMGT]iB|B|[KMGTk]|[nuµm]?s|min|h|d)\\b)?/0/g; s/0 files/0 file/g
            s/ $(id -un) +$(id -gn) / root root /; s/ +/ /g; s/^ //; s/ $//; /^$/d"
}

shown() {
    local line
    without_figures <"$2" >"$2.plain"
    while read -r line; do
        grep -qx -- "$line" "$2.plain" || { echo "the manual shows a line that no command has printed: $line"; return 1; }
    done < <("$CV_ROOT/tests/support/manual-part" --output "$1" | without_figures | sed 's/[][\\.*^$]/\\&/g; s/\(\\\.\)\{3\}/.*/g')
}
