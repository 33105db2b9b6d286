#!/usr/bin/env bats
# cv-master with its cv-journal: directories, starting, stopping, what it says of itself, and kill loops under a load
# whose every answer is held against an independent log (cv-oracle).
# run-bats: 65 s

load ../lib

# A cluster of one in this test's directory; more lines for the master's section as arguments.
configure() {
    port=$(free_port) http=$(free_port)
    cat > curvine.yaml <<-END
	cluster:
	  run_dir: $BATS_TEST_TMPDIR
	  masters: ["127.0.0.1:$port"]
	journal:
	  dir: $BATS_TEST_TMPDIR/j
	  port: 0
	  http_port: 0
	master:
	  dir: $BATS_TEST_TMPDIR/m
	  listen: 127.0.0.1
	  port: $port
	  http_port: $http
	END
    for line in "$@"; do
        echo "  $line" >> curvine.yaml
    done
    export CURVINE_CONFIG=$PWD/curvine.yaml
}

format() {
    cluster=$(cv-master format --cluster new 2> format.log)
    cv-journal format --cluster "$cluster" --single >> format.log 2>&1
}

run_both() {
    start journal cv-journal
    start master cv-master
    until_ok 10 ready
    own_root "unix:$PWD/master.sock"
}

ready() {
    curl -sSf "http://127.0.0.1:$http/readyz"
}

status_of() {
    curl -sSf "http://127.0.0.1:$http/status" | jq -r ".status.$1"
}

metric() { metric_at "$http" "curvine_master_$1"; }

tools() {
    oracle=$CV_BIN/../tools/cv-oracle bench=$CV_BIN/../bench/bench_master
    [ -x "$oracle" ] && [ -x "$bench" ] || skip "not built: make tools bench-build"
}

@test "a directory is formatted once, and only when it is empty" {
    configure
    run -2 cv-master # an administrator is waited for: systemd does not try again
    has "not formatted"
    has "cv-master format"
    run -2 cv-master format
    has "usage"
    run -2 cv-master format --cluster nonsense
    has "not a cluster id"
    run -0 cv-master format --cluster new
    run -1 cv-master format --cluster new
    has "CV_ALREADY_FORMATTED"
    mkdir other && echo precious > other/file
    run -1 cv-master format --cluster new --dir other
    has "ENOTEMPTY"
    [ "$(cat other/file)" = precious ]
}

@test "a tool says what it did and nothing else; options go before a command and behind it; a running master's state stays" {
    configure
    run -0 cv-master format --cluster new --config "$CURVINE_CONFIG"
    [[ $output =~ ^[0-9a-f-]{36}$ ]]
    id=$output
    run -1 cv-master --config "$CURVINE_CONFIG" rejoin </dev/null
    has "this deletes the namespace in it"
    lacks "info:"
    start master cv-master
    until_ok 10 grep "listening on" master.log
    run -1 cv-master rejoin --yes "$id"
    has "stop it first (systemctl stop cv-master)"
    lacks "thrown away"
    run -1 cv-master format --cluster new
    has "stop it first"
}

attached_times() {
    [ "$(curl -s "http://127.0.0.1:$jhttp/metrics" | awk '$1 == "curvine_journal_attaches_total" { print $2 }')" -ge "$1" ]
}

@test "a master that cannot use its directory retries ever more slowly, and everybody says so once" {
    configure
    format
    jhttp=$(free_port)
    echo nonsense > m/journal
    begin=${EPOCHREALTIME/./}
    start journal cv-journal -s journal.http_port="$jhttp"
    start master cv-master
    until_ok 20 attached_times 10 # 5 ms, 10 ms, 20 ms, ... 1 s, each less a quarter at most
    [ $((${EPOCHREALTIME/./} - begin)) -gt 1500000 ]
    [ "$(grep -c "note the journal in" master.log)" = 1 ]
    [ "$(grep -c "is down" master.log)" -le 2 ] # the journal may have started later
    [ "$(grep -c "master attached" journal.log)" = 1 ]
    [ "$(grep -c "is gone" journal.log)" -le 1 ]
    rm m/journal
    until_ok 10 ready
    grep "journal.sock is up" master.log
}

@test "a master serves, says so, and leaves nothing to replay after SIGTERM" {
    configure
    format
    run_both
    [ "$(status_of state)" = leading ]
    [ "$(status_of cluster)" = "$cluster" ]
    [ "$(metric leading)" = 1 ]
    [ "$(metric inodes)" = 1 ]
    curl -sSf "http://127.0.0.1:$http/healthz"
    [ "$(stat -c %a master.sock)" = 666 ]
    stop master
    [ "$stopped" = 0 ]
    start master cv-master
    until_ok 10 ready
    [ "$(metric entries_applied_total)" -le 2 ] # the no-op of the journal's term
    stop master
    stop journal
    [ "$stopped" = 0 ]
}

@test "a second master on the same directory is refused with the process that has it" {
    configure
    format
    run_both
    run -1 cv-master --set "master.port=$(free_port)"
    has "CV_LOCKED"
    has "process ${started[master]}"
    alive master
}

@test "a port in use is said, with the address" {
    configure
    format
    start journal cv-journal
    python3 -c "import socket, time; s = socket.socket(); s.bind(('127.0.0.1', $port)); s.listen(); time.sleep(60)" 3>&- &
    started[squatter]=$!
    until_ok 20 bash -c "! (exec 4<>/dev/tcp/127.0.0.1/$port) 2>&1 | grep refused"
    run -1 cv-master
    has "listen on 127.0.0.1:$port"
    has "EADDRINUSE"
    run -1 cv-master --set master.port=0 --set "cluster.run_dir=$PWD/nowhere"
    has "nowhere/master.sock: No such file or directory"
}

@test "a journal of another cluster is refused" {
    configure
    cv-master format --cluster new
    cv-journal format --cluster new --single --dir another
    mv another j
    start journal cv-journal
    run -1 timeout $((20 * ${CV_PATIENCE:-1})) cv-master
    has "do not belong together"
    has "CV_WRONG_CLUSTER"
}

@test "damaged rows and a damaged ident are found, not guessed around" {
    configure
    format
    cp -r m m.good
    printf '\x55' | dd of=m/ident bs=1 seek=20 conv=notrunc status=none
    run -1 cv-master
    has "CV_BAD_CHECKSUM"
    rm -r m && cp -r m.good m
    rm m/rows/CURRENT
    run -1 cv-master
    has "metadata database"
}

@test "without its journal a master waits, is not ready, and serves when the journal comes" {
    configure
    format
    start master cv-master
    until_ok 10 curl -sSf "http://127.0.0.1:$http/healthz"
    run ! ready
    until_ok 10 bash -c "curl -sS http://127.0.0.1:$http/readyz | grep 'no link to the journal'"
    start journal cv-journal
    until_ok 10 ready
    stop journal KILL
    until_ok 10 bash -c "! curl -sSf http://127.0.0.1:$http/readyz"
    start journal cv-journal
    until_ok 10 ready
    stop master
    [ "$stopped" = 0 ]
}

acknowledged() {
    [ "$(grep -c ' E ' oracle.txt)" -ge "$1" ]
}

# kill_loop ROUNDS NAME...: a mutation load; each round kills these daemons and starts them again.
kill_loop() {
    local rounds=$1 i name before=0
    echo "SEED=${SEED:=1}"
    RANDOM=$SEED
    shift
    : > oracle.txt
    start oracle "$oracle" run --masters "127.0.0.1:$port" --log oracle.txt --threads 8 --seconds 300
    for ((i = 0; i < rounds; i++)); do
        until_ok 20 acknowledged $((before + 25))
        before=$(grep -c ' E ' oracle.txt)
        sleep "0.$((RANDOM % 4 + 1))" # anywhere in the work; what is waited for is the oracle's verdict
        for name in "$@"; do
            kill -9 "${started[$name]}"
        done
        for name in "$@"; do
            wait "${started[$name]}" || true
            unset "started[$name]"
        done
        for name in "$@"; do
            start "$name" "cv-$name"
        done
        alive oracle
    done
    until_ok 10 ready
    until_ok 20 acknowledged $((before + 25))
    stop oracle
    tail -n 3 oracle.log
    [ "$stopped" = 0 ]
    stop master
    [ "$stopped" = 0 ]
    stop journal
    [ "$stopped" = 0 ]
}

@test "a disk that is nearly full, the master's or its journal's: nothing new, what is there can be read and removed" {
    local low=16TiB
    configure
    format
    run_both
    cv fs mkdir :/a :/b
    for whose in master journal; do
        stop master
        stop journal
        start journal cv-journal --set journal.disk_reserve_bytes=$([ $whose = journal ] && echo $low || echo 0)
        start master cv-master --set master.disk_reserve_bytes=$([ $whose = master ] && echo $low || echo 0)
        until_ok 10 ready
        until_ok 10 grep -q "refusing new data, accepting removals" master.log
        run -1 cv fs mkdir :/c
        has "ENOSPC"
        run -3 cv cluster status
        has "DEGRADED: a disk is nearly full"
        has "make room on the host of"
        run -0 cv node list -o wide
        has "$whose.disk_reserve_bytes"
        run -0 cv fs ls :/
        run -0 cv fs rm -r :/$([ $whose = master ] && echo a || echo b)
        mv master.log "$whose.full.log"
    done
    stop master
    stop journal
    run_both
    cv fs mkdir :/c
    run -0 cv fs ls -o json :/
    [ "$(jq -r '.[].name' <<< "$output")" = c ]
}

@test "kill -9 of the master under load loses and doubles nothing" {
    tools
    configure "flush_interval_ms: 200ms"
    format
    run_both
    kill_loop 8 master
}

@test "kill -9 of the journal under load loses and doubles nothing" {
    tools
    configure "flush_interval_ms: 200ms"
    format
    run_both
    kill_loop 8 journal
}

@test "kill -9 of both under load loses and doubles nothing, also when all has to be replayed" {
    tools
    configure "flush_interval_ms: 1h" "flush_ops: 100000000"
    format
    run_both
    kill_loop 8 master journal
}

# How long that takes: tests/bench/figures-names.
# bats test_tags=long
@test "after kill -9 with many files the master becomes ready, and has them all" {
    tools
    configure
    format
    run_both
    "$bench" -s master.sock -c 40 -r 1 -t 3600 -n "${CV_FILES:=200000}" mknod
    files=$(metric inodes)
    [ "$files" -ge "$CV_FILES" ]
    kill -9 "${started[master]}" "${started[journal]}"
    wait "${started[master]}" "${started[journal]}" || true
    unset "started[master]" "started[journal]"
    start journal cv-journal
    start master cv-master
    until_ok 60 ready
    [ "$(metric inodes)" = "$files" ]
}

# Else each keeps the blocks of the cache that it has once loaded. What that costs shows in tests/bench/figures-scale.
@test "the master's threads share one heap" {
    configure
    format
    run_both
    # The GNU C library gives each further heap 64 MiB of addresses, of which the unused part is not accessible.
    awk '/^[0-9a-f]+-/ { reserved = $2 == "---p" } reserved && $1 == "Size:" && $2 > 32768 && $2 < 65536' \
        "/proc/${started[master]}/smaps" > heaps
    [ "$(wc -l < heaps)" = 0 ]
}
