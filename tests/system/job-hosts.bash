# Test hosts for cv run. Each has its own network, name, processes and boot id, and its own directory at ./local. They share the home
# directory, and reach an S3 server with the buckets data and runs. `load job-hosts` after `load lib` and `load s3`.
#
#   hosts_up N          the hosts h1 to hN; $HOSTS lists them
#   on_host N CMD...    run CMD on host N. Host 0 is the switch, which has the S3 server
#   job N ARG...        start "cv run ARG..." on host N, with its output in jobN.log
#   ends N STATUS       wait for that, and check its status
#   host_dies N         kill all its processes, and pull its cable

declare -gA init

# Orphans become the shell's children, and it reaps them.
# shellcheck disable=SC2016
HOST_INIT='hostname "h$0" && mount --bind "host$0" local && mount --bind "boot$0" /proc/sys/kernel/random/boot_id &&
    mount --bind hosts /etc/hosts && ip link set lo up && touch "up$0" && while :; do sleep 1000 & wait; done'

entry() { # N: sets the array enter
    enter=(nsenter --target "${init[$1]}" --net --mount --uts --pid --wdns="$PWD")
}

on_host() {
    local enter
    entry "$1"
    "${enter[@]}" "${@:2}"
}

host_up() {
    mkdir -p "host$1"
    rm -f "up$1"
    cat /proc/sys/kernel/random/uuid >"boot$1"
    start "h$1" unshare --net --mount --uts --pid --fork --kill-child --mount-proc bash -c "$HOST_INIT" "$1"
    until_ok 20 test -e "up$1"
    init[$1]=$(pgrep -P "${started[h$1]}")
    (($1)) || return 0
    on_host 0 ip link add "p$1" type veth peer name net netns "/proc/self/fd/4" 4<"/proc/${init[$1]}/ns/net"
    on_host 0 ip link set "p$1" master switch up
    on_host "$1" sh -c "ip address add 10.77.0.$1/24 dev net && ip link set net up"
}

hosts_up() {
    local n enter
    needs_root "network namespaces"
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir -p local home s3.data/{data,runs}
    export XDG_CACHE_HOME=${XDG_CACHE_HOME:-$HOME/.cache} HOME=$PWD/home TMPDIR=$PWD/local
    HOSTS=$(seq -s, -f h%g "$1")
    { echo "127.0.0.1 localhost"; for n in $(seq "$1"); do echo "10.77.0.$n h$n"; done; } >hosts
    host_up 0
    on_host 0 sh -c 'ip link add switch type bridge && ip address add 10.77.0.254/24 dev switch && ip link set switch up'
    for n in $(seq "$1"); do host_up "$n"; done
    export AWS_ACCESS_KEY_ID=access AWS_SECRET_ACCESS_KEY=secret-$RANDOM AWS_REGION=eu-test-1 AWS_ENDPOINT_URL=http://10.77.0.254:9001
    store_up
}

store_up() {
    S3_ACCESS=access S3_SECRET=$AWS_SECRET_ACCESS_KEY S3_REGION=$AWS_REGION CV_S3_DIR=$(s3_bin) \
        start s3 nsenter --target "${init[0]}" --net "$CV_ROOT/tests/s3/serve" 10.77.0.254:9000 "$PWD/s3." --access-log "$PWD/s3.access"
    until_ok 20 on_host 0 bash -c ': </dev/tcp/10.77.0.254/9000'
    proxy_up
}

proxy_up() {
    start proxy nsenter --target "${init[0]}" --net "$CV_ROOT/tests/s3/fault-proxy" --address 10.77.0.254 --listen 9001 --to 9000 --meter
    until_ok 20 on_host 0 bash -c ': </dev/tcp/10.77.0.254/9001'
}

job() {
    local enter
    entry "$1"
    rm -f "job$1.log"
    # shellcheck disable=SC2086
    start "job$1" "${enter[@]}" env ${JOB_ENV:-} cv run --capacity 256MiB "${@:2}"
}

ends() {
    local status=0
    until_ok 150 eval "! alive job$1" || return 1
    wait "${started[job$1]}" || status=$?
    unset "started[job$1]"
    output=$(<"job$1.log")
    [ "$status" = "$2" ] || { echo "host $1: status $status: $output"; return 1; }
}

host_dies() {
    on_host 0 ip link delete "p$1"
    stop "h$1" KILL
}

has_no_cache_process() { # N
    ! on_host "$1" pgrep -a '^cv'
}

is_clean() { # N...: no process, mount or file of ours is left
    local n
    for n; do
        until_ok 10 has_no_cache_process "$n" || return 1
        [ -z "$(on_host "$n" findmnt -t fuse.curvine)" ] || return 1
        [ -z "$(find "host$n" -mindepth 1 -maxdepth 1 ! -name 'torch*' | tee /dev/stderr)" ] || return 1
    done
}

# The bytes of objects that the server has sent.
sent_bytes() {
    awk '$1 == "gives" { n += $2 } END { print n + 0 }' proxy.log
}
