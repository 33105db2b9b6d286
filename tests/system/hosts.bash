# A cluster whose workers are on hosts of their own, as far as clients can tell: each host has its own boot id, in a mount namespace.
# `load hosts` after `load lib`, `load masters` and `load s3`. Workers and hosts have the numbers 1 to N.
#
#   found N [ARG]        a master, N workers, and the bucket at :/b; ARG is given to cv auth init
#   add_worker N [BIN]   format and start it, with the programs in BIN
#   on N CMD...          run CMD on host N; host 0 has no worker
#   reads N NAME         host N reads :/b/NAME, and compares it with the file NAME
#   metric N NAME        curvine_worker_NAME of worker N; total NAME, most NAME: of all
#   fetched              bytes that the S3 server has sent of objects
#   object NAME SIZE     a file of random bytes, here and in the bucket

declare -gA wport

ON_HOST='mount --bind "boot$0" /proc/sys/kernel/random/boot_id && exec "$@"'
host_command() {
    host=(unshare --mount sh -c "$ON_HOST" "$1")
    [ "$(id -u)" = 0 ] || host=(unshare --map-root-user --mount sh -c "$ON_HOST" "$1")
    [ -e "boot$1" ] || cat /proc/sys/kernel/random/uuid >"boot$1"
}

on() {
    local host
    host_command "$1"
    "${host[@]}" "${@:2}"
}

start_worker() {
    local host
    host_command "$1"
    start "w$1" "${host[@]}" "${2:-$CV_BIN}/cv-worker" -c "n1/w$1.yaml"
}

format_worker() {
    local more=
    [ -z "${TIER:-}" ] || more=", \"[$TIER:256MiB]$PWD/w$1-$TIER\""
    wport[$1]=$(free_port)
    head -3 n1/node.yaml >"n1/w$1.yaml"
    cat >>"n1/w$1.yaml" <<-END
	worker:
	  dirs: ["[SSD:${CACHE:-256MiB}]$PWD/w$1"$more]
	  socket: "$PWD/w$1.sock"
	  listen: 127.0.0.1
	  advertise: 127.0.0.1
	  port: 0
	  http_port: ${wport[$1]}
	  threads: 1
	  reserve_bytes: 64MiB
	END
    [ -n "${2:-}" ] || echo "  host: host$1" >>"n1/w$1.yaml"
    "${2:-$CV_BIN}/cv-worker" -c "n1/w$1.yaml" format --cluster "$CLUSTER" >/dev/null
}

settle() {
    local n
    for n in "${!wport[@]}"; do until_ok 60 grep -q 'registered with' "w$n.log"; done
    await_heartbeats "${wport[@]}"
}

add_worker() {
    format_worker "$@"
    start_worker "$@"
    settle
}

found() {
    local n
    on 0 true || skip "no mount namespace"
    s3_start bucket
    s3_proxy --meter
    s3_params[1]=endpoint=$s3_proxy_endpoint
    make_nodes 1
    printf '  %s\n' 'worker_heartbeat_ms: 100ms' "block_bytes: ${BLOCK:-4MiB}" "${MASTER_LINES[@]}" >>n1/node.yaml
    [ -z "${2:-}" ] || cvc auth init "$2"
    format_single 1
    start_node 1
    for n in $(seq "$1"); do
        format_worker "$n"
        start_worker "$n"
    done
    settle
    CURVINE_CONFIG=n1/node.yaml own
    cvc mount s3://bucket :/b "${s3_params[@]}" "${ATTACH[@]}"
}

teardown() {
    [ -z "${started[fuse]:-}" ] || stop fuse || true
    end_started
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 3 ./w[1-4].log
}

cv_on() { on "$1" cv -c n1/node.yaml "${@:2}"; }
reads() { cv_on "$1" fs cat ":/b/$2" | cmp - "$2"; }

metric() { metric_at "${wport[$1]}" "curvine_worker_$2"; }
of_all() { local n; for n in "${!wport[@]}"; do metric "$n" "$1"; done; }
total() { of_all "$1" | awk '/^</ { exit bad = 1 } { sum += $1 } END { if (!bad) printf "%.0f\n", sum }' || unreadable "$1"; }
most() { total "$1" >/dev/null && of_all "$1" | sort -n | tail -1 || unreadable "$1"; }

fetched() { awk '$1 == "gives" { sum += $2 } END { print sum + 0 }' proxy.log || unreadable proxy.log; }

object() {
    head -c "$2" /dev/urandom >"$1"
    s3_put bucket "$1" "$1"
}

worker_id() { sed -n '/ listening on /{s/.* worker \([0-9a-f]*\) listening .*/\1/p;q}' "w$1.log"; }

# The number of the worker that a reader without a worker asks for the first block of :/b/NAME.
owner_of() {
    local n id
    id=$(cv_on 0 why ":/b/$1" --json | jq -r '.blocks[0].worker')
    for n in "${!wport[@]}"; do [ "$(worker_id "$n")" != "$id" ] || echo "$n"; done
}

all_read() { # NAME HOST...
    local n pids=()
    for n in "${@:2}"; do
        reads "$n" "$1" 3>&- &
        pids+=($!)
    done
    for n in "${pids[@]}"; do wait "$n"; done
}
