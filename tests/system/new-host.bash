# A host on which the packages have just been installed: `load new-host` after `load lib`. It has its own network, processes, /etc, /run,
# /var/lib and /var/log, and the address 192.0.2.1. Besides the packages' user and groups, it has the accounts guest and member.
#
#   on_new_host FUNCTION [ARG...]   run a function of the test there, as root. All that it starts ends with it
#   start_services [NAME...]        as their units would: journal, master and worker. Without names, it waits until they serve
#   as_account NAME CMD...          with the groups of a new login
#   from_elsewhere CMD...           as root of another host, which sees no key and no socket, and reaches 192.0.2.1

on_new_host() {
    needs_root "a host of its own"
    { declare -f; declare -p CV_ROOT CV_BIN CV_TOOLS CV_TMP TOP_LEVEL; echo 'set_up_host; "$@"'; } >host.bash
    # Not bash -c, in which the "run" of bats leaves -e off.
    unshare --mount --net --pid --fork --kill-child --mount-proc bash -Ee host.bash "$@" 3>&-
}

set_up_host() {
    declare -gA started=()
    trap 'echo "failed: $BASH_COMMAND"; echo "${output:-}"' ERR
    unset CV_TEST_OPEN XDG_CONFIG_HOME
    export HOME=/run/home
    ip link set lo up
    ip address add 192.0.2.1/32 dev lo
    for dir in /run /var/lib /var/log; do mount -t tmpfs -o mode=755 none $dir; done
    mkdir /run/{bin,tools,home} /run/etc.{upper,work}
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc.upper,workdir=/run/etc.work none /etc
    mount --bind "$CV_BIN" /run/bin # other accounts may not be able to enter the checkout
    mount --bind "$CV_TOOLS" /run/tools
    PATH=/run/bin:/run/tools:$PATH:/usr/sbin
    [ -z "${CV_TEST_DEFAULTS:-}" ] || { install -m 644 "$CV_TEST_DEFAULTS" /run/timers.yaml; CV_TEST_DEFAULTS=/run/timers.yaml; }
    systemd-sysusers - <"$CV_ROOT/systemd/curvine.sysusers" 2>/dev/null
    install -d -o curvine -g curvine /var/lib/curvine /run/curvine
    useradd -m -b /run -u 4002 guest
    useradd -m -b /run -u 4003 -G curvine-users member
    rm -rf /etc/curvine
    install -d /etc/curvine
    install -m 644 <(echo 'worker: {dirs: ["[SSD:300MiB]/var/lib/curvine/worker"], reserve_bytes: 1MiB}') /etc/curvine/curvine.yaml
    export CURVINE_CONFIG=/etc/curvine/curvine.yaml
}

as_account() {
    setpriv --reuid "$1" --regid "$1" --init-groups env -C / HOME="/run/$1" "${@:2}"
}

from_elsewhere() {
    unshare --mount sh -ec 'for dir in /etc/curvine /run/curvine /run/home; do mount -t tmpfs none $dir; done
        echo "cluster: {masters: [\"$0\"]}" >"$CURVINE_CONFIG"; exec "$@"' "192.0.2.1:${MASTER_PORT:-8995}" "$@"
}

start_services() {
    local name names=("$@")
    [ $# != 0 ] || names=(journal master worker)
    for name in "${names[@]}"; do
        : >"$name.log"
        start "$name" setpriv --reuid curvine --regid curvine --init-groups env -C / "cv-$name"
    done
    [ $# != 0 ] || until_ok 30 grep -q 'registered with' worker.log
}
