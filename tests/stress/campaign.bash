# The hosts of the campaign. `load campaign` after `load ../system/wire`.

teardown() {
    end_started
    [ -n "${home:-}" ] || return 0
    cp "$home"/*.log "$logs"
    cd / && umount -l "$home" && rmdir "$home"
}

campaign_begin() { # NAME of its logs in build/campaign
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    wire_up 8 --mtu 65000
    logs=$CV_ROOT/build/campaign/$1
    rm -rf "$logs"
    mkdir -p "$logs"
    home=$(mktemp -d /tmp/cv-campaign-XXXXXX)
    mount -t tmpfs --make-shared campaign "$home" # each host sees the mounts of the others
    cd "$home" || return
}

campaign_run() { # PYTHON MODULE ARGUMENT...
    local status=0
    PATH=$CV_TOOLS:$PATH PYTHONPATH=$CV_ROOT/tests/stress:$CV_ROOT/tests/external/gateway WIRE=$WIRE \
        at_node 8 "$1" -Bu -m "${@:2}" >"$logs/campaign.txt" 2>&1 3>&- || status=$?
    cat "$logs/campaign.txt"
    tail -n 2 "$logs/campaign.txt" | sed 's/^/# /' >&3
    [ $status = 0 ]
    run -1 grep -aE 'Sanitizer:|runtime error:|Assertion' ./*.log
}
