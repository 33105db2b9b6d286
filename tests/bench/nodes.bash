# Up to three journals with their masters on the loopback, for figures-scale and figures-crowd. They lie in TMPDIR.
#
#   nodes_begin [OPTION...]    found node 1 and start it; OPTION is "key: value" of the section master
#   node_add N                 let node 2 or 3 join, and wait until it votes; not in a subshell
#   node_kill N, node_start N
#   leader                     prints the number of the node that leads
#   metric N NAME, memory PID (the most that it has had, in MiB), cpu_ms PID, ms_of COMMAND..., median (of standard input)
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
bin=${CV_BIN:-$root/build/bin}
PATH=$bin:$bin/../tools:$PATH
dir=$(mktemp -d "${TMPDIR:-/tmp}/cv-figures-XXXXXX")
journals=() masters=() others=() ports=() addresses=

nodes_end() {
    kill -9 "${journals[@]}" "${masters[@]}" "${others[@]}" 2>/dev/null || true
    wait 2>/dev/null
    [ -n "${KEEP:-}" ] || rm -rf "$dir"
}
trap nodes_end EXIT

journal_address() { echo "127.0.0.1:${ports[$1 * 3 - 3]}"; }
master_address() { echo "127.0.0.1:${ports[$1 * 3 - 2]}"; }
now_ms() { echo $((${EPOCHREALTIME/./} / 1000)); }
median() { sort -n | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }
memory() { awk '$1 == "VmHWM:" { printf "%d", $2 / 1024 }' "/proc/$1/status"; }
cpu_ms() { awk '{ ns += $1 } END { printf "%d", ns / 1e6 }' /proc/"$1"/task/*/schedstat; }
metric() { curl -sS "http://127.0.0.1:${ports[$1 * 3 - 1]}/metrics" | awk -v n="curvine_master_$2" '$1 == n { print $2 }'; }

ms_of() {
    local began
    began=$(now_ms)
    "$@" >"$dir/output" 2>&1 || { cat "$dir/output" >&2; return 1; }
    echo $(($(now_ms) - began))
}

leader() {
    local address n
    address=$(cv raft status --json | jq -r '.leader as $l | .members[] | select(.node == $l).address' || true)
    for n in 1 2 3; do [ "$address" != "$(journal_address $n)" ] || echo $n; done
}

answered() { # PATH
    local deadline=$((SECONDS + 120))
    until cv --timeout 5s fs stat "$1"; do [ $SECONDS -lt $deadline ] || return 1; done
}

node_start() {
    cv-journal --config "$dir/$1.yaml" >>"$dir/journal-$1.log" 2>&1 &
    journals[$1]=$!
    cv-master --config "$dir/$1.yaml" >>"$dir/master-$1.log" 2>&1 &
    masters[$1]=$!
}

node_kill() {
    { kill -9 "${journals[$1]}" "${masters[$1]}" && wait "${journals[$1]}" "${masters[$1]}"; } 2>/dev/null || true
    unset "journals[$1]" "masters[$1]"
}

node_add() {
    cv-journal join -c "$dir/$1.yaml" --cluster "$cluster"
    cv-master --config "$dir/$1.yaml" format --cluster "$cluster"
    node_start "$1"
    until curl -s "http://127.0.0.1:${ports[$1 * 3 - 1]}/metrics" >/dev/null; do sleep 0.05; done
    cv raft add "$(journal_address "$1")" --clients "$(master_address "$1")" --timeout 30m
}

nodes_begin() {
    local n options
    read -ra ports < <(python3 -c 'import socket; print(*[s.getsockname()[1] for s in [socket.create_server(("127.0.0.1", 0)) for _ in range(9)]])')
    addresses=$(master_address 1),$(master_address 2),$(master_address 3)
    options=$(printf ', %s' "listen: 127.0.0.1" "$@")
    for n in 1 2 3; do
        mkdir "$dir/run-$n"
        cat >"$dir/$n.yaml" <<END
cluster: {run_dir: "$dir/run-$n", masters: ["${addresses//,/\", \"}"]}
journal: {dir: "$dir/journal-$n", listen: 127.0.0.1, port: ${ports[n * 3 - 3]}, http_port: 0}
master: {dir: "$dir/master-$n", port: ${ports[n * 3 - 2]}, http_port: ${ports[n * 3 - 1]}$options}
END
    done
    export CURVINE_CONFIG=$dir/1.yaml
    cluster=$(cv-master format --cluster new 2>/dev/null)
    cv-journal format --cluster "$cluster" --single --self "$(journal_address 1)" >/dev/null 2>&1
    node_start 1
    ms_of answered :/ >/dev/null
    cv raft set-addr "$(journal_address 1)" "$(journal_address 1)" --clients "$(master_address 1)" >/dev/null 2>&1
}
