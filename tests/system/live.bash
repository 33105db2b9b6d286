# What the tests of settings and logs share: a cluster of "cv local up" in $CLUSTER, with a mount at $MNT where FUSE works.
#
#   live_up ARG...         for setup_file; the arguments are those of cv local up
#   shows FILTER ARG...    the JSON of that command makes the jq filter true

live_up() {
    cluster_new
    export CLUSTER MNT=$CLUSTER/mnt
    mkdir "$MNT"
    cluster_start "$@"
    [ -n "$(no_fuse)" ] || c mount :/ "$MNT"
}

teardown_file() {
    cluster_remove
}

needs_mount() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
}

shows() {
    local json
    json=$(c "${@:2}" --json) || true
    [ -n "$json" ] && jq -e "$1" <<<"$json" >/dev/null || { echo "not $1: $json"; return 1; }
}
