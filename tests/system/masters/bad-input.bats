#!/usr/bin/env bats
# What a cluster meets that it did not make: bad frames, a log cut short, rows with a flipped byte, a directory of another
# cluster, a port in use, an unknown key. Each time a clear message, and nothing changed.
# run-bats: 40 s

load ../lib
: "${CV_TOOLS:=$CV_ROOT/build/tools}"

up() {
    CLUSTER=$BATS_TEST_TMPDIR/c
    cluster_start
}

bats_teardown=$(declare -f teardown)
eval "lib_$bats_teardown"
teardown() {
    [ -z "${CLUSTER:-}" ] || cv local down --dir "$CLUSTER" 3>&- || true
    lib_teardown
}

# All bytes of ours below a directory; the database writes down that it was opened.
sum_of() {
    (cd "$1" && find . -name '*.sst' -o -path './log/*.log' -o -name ident -o -name durable.mark | sort | xargs sha256sum)
}

@test "bad frames: that connection ends, others and the daemons go on" {
    up
    start oracle "$CV_TOOLS/cv-oracle" run --masters "unix:$CLUSTER/run/master.sock" --log oracle.ack --threads 4 --seconds 300
    until_ok 20 test -s oracle.ack
    for i in 1 2 3; do
        for socket in master journal; do
            run -0 "$CV_ROOT/tests/support/tools/bad-frames" "$CLUSTER/run/$socket.sock"
            lacks UNNOTICED
        done
    done
    until_ok 10 grep -q "closing the connection to unix:pid .*malformed message" "$CLUSTER/log/master.log"
    until_ok 10 grep -q "closing the connection to unix:pid .*the data is damaged" "$CLUSTER/log/master.log"
    until_ok 10 grep -q "closing the connection to unix:pid .*frame larger than the limit" "$CLUSTER/log/journal.log"
    alive oracle
    stop oracle
    [ "$stopped" = 0 ]
    grep -q '^ok:' oracle.log
    [ -n "$(pid_of master)" ]
    [ -n "$(pid_of journal)" ]
}

enough_lines() { [ "$(grep -c " E " oracle.ack)" -gt 500 ]; }
newest_wal() { ls -t "$CLUSTER"/journal/log/*.log | head -1; }
mark_has_caught_up() { [ ! "$(newest_wal)" -nt "$CLUSTER/journal/durable.mark" ]; }

@test "a log that lost its tail: the journal says that acknowledged entries are gone, and takes no part" {
    up
    start oracle "$CV_TOOLS/cv-oracle" run --masters "unix:$CLUSTER/run/master.sock" --log oracle.ack --threads 4 --seconds 300
    until_ok 30 enough_lines
    stop oracle KILL
    kill_daemon master
    until_ok 10 mark_has_caught_up # it is up to a second behind
    kill_daemon journal
    wal=$(newest_wal)
    # The file is longer than what is written in it: cut at half of what is.
    python3 - "$wal" <<-END
	import sys
	with open(sys.argv[1], "r+b") as f:
	    f.truncate(len(f.read().rstrip(b"\\0")) // 2)
	END
    before=$(sum_of "$CLUSTER/journal")
    run -1 cv-journal check -d "$CLUSTER/journal"
    has "acknowledged entries are lost"
    [ "$(sum_of "$CLUSTER/journal")" = "$before" ]
    run cv local up --dir "$CLUSTER"
    echo "$output"
    [ "$status" != 0 ]
    has "acknowledged entries are lost"
    run ! cv --dir "$CLUSTER" --timeout 1s fs mkdir :/no
    # In quarantine it is still the process of its directory: nobody else gets in, and it is found and stopped.
    quarantined=$(pid_of journal)
    [ -n "$quarantined" ]
    run -4 cv-journal check -d "$CLUSTER/journal"
    has "$quarantined"
    run -0 cv local down --dir "$CLUSTER" 3>&-
    until_ok 10 gone "$quarantined"
}

@test "a tail that was never acknowledged is no damage" {
    up
    cv --dir "$CLUSTER" fs mkdir :/a
    kill_daemon master
    kill_daemon journal
    wal=$(newest_wal)
    # As a power cut leaves it: the first bytes of a record whose rest was not written.
    python3 - "$wal" <<-END
	import sys
	with open(sys.argv[1], "r+b") as f:
	    f.seek(len(f.read().rstrip(b"\\0")))
	    f.write(b"\\x99\\x12\\x34")
	END
    cluster_start
    cv --dir "$CLUSTER" fs stat :/a
    cv --dir "$CLUSTER" fs mkdir :/b
}

@test "a flipped byte in a row: never a wrong result, and the file is named" {
    up
    cv --dir "$CLUSTER" fs mkdir :/d
    seq -f ':/d/a-file-with-a-longer-name-%g' 1 3000 | xargs cv --dir "$CLUSTER" fs touch
    cv local down --dir "$CLUSTER"
    good=$CLUSTER.good
    cp -r "$CLUSTER" "$good"
    for sst in "$CLUSTER"/master/rows/*.sst; do
        [ "$(stat -c %s "$sst")" -gt 5000 ] || continue # how many there are depends on when they were written
        python3 - "$sst" <<-END
	import sys
	f = open(sys.argv[1], "r+b")
	f.seek(0, 2); at = f.tell() // 3
	f.seek(at); b = f.read(1); f.seek(at); f.write(bytes([b[0] ^ 4]))
	END
        hurt=1
    done
    [ "$hurt" = 1 ]
    if cluster_start; then
        # What can be read is right, the rest is an error.
        run cv --dir "$CLUSTER" --timeout 5s fs ls :/d -o json
        [ "$status" != 0 ]
        echo "$output"
    fi
    grep -iE "corrupt|checksum" "$CLUSTER/log/master.log"
    cv local down --dir "$CLUSTER" || true
    # With the damage undone all is there: nothing was changed on top of it.
    rm -rf "$CLUSTER/master/rows" && cp -r "$good/master/rows" "$CLUSTER/master/rows"
    cluster_start
    [ "$(cv --dir "$CLUSTER" fs ls :/d -o json | jq length)" = 3000 ]
}

@test "directories of two clusters do not come together" {
    up
    cv local down --dir "$CLUSTER"
    cluster2=$BATS_TEST_TMPDIR/other
    CLUSTER=$cluster2 cluster_start
    cv local down --dir "$cluster2"
    mv "$CLUSTER/journal" "$CLUSTER/journal.own"
    cp -r "$cluster2/journal" "$CLUSTER/journal"
    before=$(sum_of "$CLUSTER/master")
    run cv local up --dir "$CLUSTER"
    echo "$output"
    [ "$status" != 0 ]
    has "do not belong together"
    has "belongs to another cluster"
    cv local down --dir "$CLUSTER" || true
    [ "$(sum_of "$CLUSTER/master")" = "$before" ]
    rm -r "$CLUSTER/journal" && mv "$CLUSTER/journal.own" "$CLUSTER/journal"
    cluster_start
}

@test "an unknown key and a port in use stop the start, and say where" {
    up
    cv local down --dir "$CLUSTER"
    cp "$CLUSTER/curvine.yaml" good.yaml
    echo "  speling: 1" >>"$CLUSTER/curvine.yaml"
    line=$(wc -l <"$CLUSTER/curvine.yaml")
    run -1 cv local up --dir "$CLUSTER"
    has "curvine.yaml:$line"
    has "speling"
    cp good.yaml "$CLUSTER/curvine.yaml"
    port=$(sed -n '/^master:/,$ s/ *http_port: //p' good.yaml | head -1)
    start busy python3 -m http.server --bind 127.0.0.1 "$port"
    until_ok 10 curl -sf -o /dev/null "http://127.0.0.1:$port/"
    run -1 cv local up --dir "$CLUSTER"
    has "$port"
    has "in use"
    stop busy
    cluster_start
}
