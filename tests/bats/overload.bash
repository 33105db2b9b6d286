# overload SECONDS: three nodes get ten times the requests in flight that saturate their leader. Sets peak and loaded: answers a second.
# `load overload` after `load keys`.

terms() { cvc raft status --json | jq -ce '[.. | .term? // empty] | unique | select(length > 0)'; }
resident_kib() { awk '/^VmHWM/ { print $2 }' "/proc/$1/status"; }

overload() {
    local n errors terms master before flood
    found 3
    terms=$(terms)
    for n in 1 2 3; do
        read -r peak errors < <("$CV_TOOLS/cv-flood" "127.0.0.1:${mport[$n]}" $(($1 / 10 + 1)) 16 256)
        [ "$peak" = 0 ] || break
    done
    [ "$peak" -gt 0 ]
    master=$(ss -Hltnp "sport = :${mport[$n]}" | grep -o 'pid=[0-9]*' | head -1 | cut -d= -f2)
    before=$(resident_kib "$master")
    "$CV_TOOLS/cv-flood" "127.0.0.1:${mport[$n]}" "$1" 64 640 >flood.out 3>&- &
    flood=$!
    while [ ! -s flood.out ] && kill -0 $flood; do
        n=$((n + 1))
        seq 1000 | cv -c client.yaml fs put - ":/$n"
        cv -c client.yaml fs cat ":/$n" | cmp - <(seq 1000)
        sleep 0.5
    done
    wait $flood
    read -r loaded errors <flood.out
    echo "# peak $peak, loaded $loaded a second; the leader grew by $(($(resident_kib "$master") - before)) KiB" >&3
    [ "$errors" = 0 ]
    [ "$(terms)" = "$terms" ]
    [ $(($(resident_kib "$master") - before)) -lt $((256 * 1024)) ]
    [ "$(grep -c 'registered with' worker.log)" = 1 ]
}
