# A cluster on the loopback whose clients seem to be on other hosts: its unix sockets are deleted. `load keys` after `load lib` and `load masters`.
# Node N has its cluster key in nN/. The worker belongs to node 1. client.yaml is the configuration of a host without a key.
#
#   found N [ARG]         N nodes and a worker; ARG is given to cv auth init, and without it there is no key
#   as KEY ARG...         cv of a client with the key in the file KEY.key
#   trespass KEY ARG...   cv-trespass, likewise
#   audited FILTER        the audit log gets a refusal that makes this jq filter true
#   capture FILE [PORT...]  until end_capture, record the traffic of the daemons and of these ports
#   mount_as KEY :/PATH   at KEY.mnt; the process is KEY

found() {
    local n peers=
    make_nodes "$1"
    printf 'worker:\n  dirs: ["[SSD:512MiB]%s"]\n  listen: 127.0.0.1\n  advertise: 127.0.0.1\n  port: 0\n  http_port: 0\n  reserve_bytes: 64MiB\n' \
        "$PWD/n1/worker" >>n1/node.yaml
    head -2 n1/node.yaml >client.yaml
    [ -z "${2:-}" ] || cvc auth init "$2"
    for n in $(seq "$1"); do peers+=${peers:+,}127.0.0.1:${jport[$n]}/${mport[$n]}; done
    for n in $(seq "$1"); do
        [ -z "${2:-}" ] || [ "$n" = 1 ] || cp -p n1/cluster.key "n$n"
        if [ "$1" = 1 ]; then
            format_single 1
        else
            cv-journal format -c "n$n/node.yaml" --cluster "$CLUSTER" --peers "$peers" --self "127.0.0.1:${jport[$n]}"
            cv-master -c "n$n/node.yaml" format --cluster "$CLUSTER"
        fi
        start_node "$n"
    done
    cv-worker -c n1/node.yaml format --cluster "$CLUSTER"
    start worker cv-worker -c n1/node.yaml
    until_ok 30 grep -q 'registered with' worker.log
    CURVINE_CONFIG=n1/node.yaml own
    for n in $(seq "$1"); do until_ok 20 rm "n$n/run/master.sock"; done
    rm n1/run/worker.sock
}

teardown() {
    local point
    for point in *.mnt; do [ "$point" = '*.mnt' ] || fusermount3 -uz "$point" || true; done
    end_started
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 15 ./*.log
}

as() {
    CURVINE_KEY_FILE=$1.key cv -c client.yaml "${@:2}"
}

trespass() {
    CURVINE_KEY_FILE=$1.key CURVINE_CONFIG=client.yaml "$CV_TOOLS/cv-trespass" "${@:2}"
}

has_refusal() {
    cvc log audit --refused -n 500 --json | jq -ne "input | any(.[]; $1)"
}

audited() {
    until_ok 20 has_refusal "$1"
}

mount_as() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir "$1.mnt"
    start "$1" cv-fuse -c client.yaml -s "cluster.key_file=$1.key" -s fuse.http_port=0 "$2" "$PWD/$1.mnt"
    until_ok 20 grep -q ': ready$' "$1.log"
}

capture() {
    needs_root "to capture packets"
    rm -f capture.log
    start capture "$CV_ROOT/tests/support/tools/capture" "$@" "${mport[@]}" "${jport[@]}" \
        "$(cvc node list --json | jq -re '.[] | select(.role == "worker").address | split(":")[-1]')"
    until_ok 20 grep -q ready capture.log
}

end_capture() {
    stop capture
    [ "$stopped" = 0 ]
}

inode_of() {
    cvc fs stat "$1" --json | jq -e '.. | .inode? // empty'
}
