# overload SECONDS: the leader of three nodes gets ten times the reads and the writes in flight that saturate it, both at once. There is no
# election, its memory stays bounded, and every connection, another client and the worker are served. `load overload` after `load keys`.
# How much gets through: tests/bench/figures-overload.

terms() { cvc raft status --json | jq -ce '[.. | .term? // empty] | unique | select(length > 0)'; }
resident_kib() { awk '/^VmHWM/ { print $2 }' "/proc/$1/status" | grep . || unreadable "the memory of process $1"; }

overload() {
    local n=0 kind rate errors least terms leader before
    found 3
    terms=$(terms)
    leader=$(leads)
    before=$(resident_kib "${started[m$leader]}")
    "$CV_TOOLS/cv-flood" read "127.0.0.1:${mport[$leader]}" "$1" 160 256 >read.out 3>&- &
    started[reads]=$!
    "$CV_TOOLS/cv-flood" write "127.0.0.1:${mport[$leader]}" "$1" 320 64 >write.out 3>&- &
    started[writes]=$!
    while alive reads; do
        n=$((n + 1))
        seq 5000 | cv -c client.yaml fs put - ":/$n"
        cv -c client.yaml fs cat ":/$n" | cmp - <(seq 5000)
        sleep 0.5
    done
    wait "${started[reads]}"
    wait "${started[writes]}"
    unset "started[reads]" "started[writes]"
    echo "# another client made and read $n files; the leader grew by $(($(resident_kib "${started[m$leader]}") - before)) KiB" >&3
    for kind in read write; do
        read -r rate errors least <$kind.out
        echo "# $kind: $rate a second; the connection with the fewest answers got $least" >&3
        [ "$errors" = 0 ]
        [ "$least" -gt 0 ]
    done
    [ "$(terms)" = "$terms" ]
    [ $(($(resident_kib "${started[m$leader]}") - before)) -lt $((256 * 1024)) ]
    [ "$(grep -c 'registered with' worker.log)" = 1 ]
}
