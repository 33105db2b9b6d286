#!/usr/bin/env bats
# cv config set: options that change in a running cluster of three masters, a worker and a mount.
# run-bats: 35 s
load ../lib
load ../live

setup_file() {
    CV_TEST_BOUNDS=master_roster_page=1 live_up --masters 3 --capacity 256MiB
    mkdir "$CLUSTER/bucket"
    head -c 100M /dev/zero >"$CLUSTER/bucket/large"
    head -c 12M /dev/urandom >"$CLUSTER/bucket/small"
    c mount "file://$CLUSTER/bucket" :/bucket
}

worker_says() { # PAGE FILTER
    curl -sf "http://127.0.0.1:$(c config show worker.http_port --json | jq '.[0].value')/$1" | jq -ne "input | .status // . | debug | $2"
}

said_by() { # COUNT TEXT
    [ "$(grep -lF "$2" "$CLUSTER"/log/* | wc -l)" -ge "$1" ]
}

@test "wrong settings are refused with their cause, and none of a command's settings is stored" {
    local arguments cause
    while IFS='|' read -r arguments cause; do
        # shellcheck disable=SC2086
        run -2 c config $arguments
        has "$cause"
    done <<-END
	set|which option?
	set log.level|expected KEY=VALUE
	set level=debug|expected SECTION.KEY
	set log.levle=debug|did you mean 'level'?
	set log.level=|is not allowed
	set worker.fill_parallel=4 log.level=loud|one of error, warn, info, debug
	set worker.fill_parallel=0|from 1 to 1024
	set worker.fill_rate=100|the lowest limit is 1MiB
	set worker.cache_bytes=500|the smallest cache has 64MiB
	set master.port=1|it takes a restart
	set log.level=warn log.level=info|is given twice
	set --host= log.level=warn|needs a name
	unset log.levle|did you mean 'level'?
	unset log.level=info|without a value
	END
    run -1 c config set --host no-such-host log.level=debug
    has "nothing of this cluster runs on a host named 'no-such-host'"
    shows '.changed == false' config set --dry-run log.level=debug
    shows '. == []' config list
    shows 'any(.key == "worker.cache_bytes") and all(.key != "master.port")' config list --all
}

@test "the log level changes in every process, outlasts a reload, and goes back" {
    local all=8
    [ -z "$(no_fuse)" ] || all=7
    shows .changed config set log.level debug
    until_ok 20 shows "(.changed | not) and .status == \"in effect in $all of $all processes\"" config set log.level=debug
    said_by 7 "settings: log.level is now debug"
    kill -HUP "$(pid_of worker)"
    until_ok 10 said_by 1 "reload: 0 options have changed"
    worker_says config '.log.level == {value: "debug", origin: "cv config set"}'
    shows '.settings[0].before == "debug"' config unset log.level
    until_ok 10 worker_says config '.log.level == {value: "info", origin: "default"}'
}

@test "a host's own setting wins, and commands at the same time all count" {
    local pids=() arguments
    for arguments in "--host $HOSTNAME worker.fill_parallel=3" worker.fill_parallel=5 "--force --host later worker.fill_parallel=7" \
        worker.buffer_bytes=32MiB master.batch_ops=50; do
        # shellcheck disable=SC2086
        shows .changed config set $arguments 3>&- &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid"; done
    shows "length == 5 and all(.user == $UID)" config list
    until_ok 10 worker_says config '.worker.fill_parallel.value == 3'
    until_ok 10 shows '.exceptions[0].why == "its host has a setting of its own"' config set worker.fill_parallel=5
}

@test "a value that a daemon refuses is taken back, with those beside it" {
    run -1 c config set worker.cache_bytes=1000TiB worker.fill_parallel_total=9
    has "refused, and taken back"
    has "its file system has only"
    shows 'all(.key != "worker.cache_bytes" and .key != "worker.fill_parallel_total")' config list
    until_ok 10 worker_says config '.worker.fill_parallel_total.origin == "default"'
}

@test "fill_rate limits what a worker reads from a bucket" {
    until_ok 20 c config set worker.fill_rate=8MiB
    local began=${EPOCHREALTIME/./}
    c fs cat :/bucket/small | cmp - "$CLUSTER/bucket/small"
    [ $((${EPOCHREALTIME/./} - began)) -ge 900000 ] # 12 MiB, less a burst and the last range of 2 MiB each
    until_ok 20 c config unset worker.fill_rate
}

@test "the cache shrinks and grows while it runs, and keeps what exists only there" {
    c fs put "$CLUSTER/bucket/small" :/written
    c load :/bucket/large
    until_ok 10 worker_says status '.used_bytes > 100 * 1048576'
    shows .changed config set worker.cache_bytes=64MiB
    until_ok 30 worker_says status '.capacity_bytes == 64 * 1048576 and .used_bytes <= .capacity_bytes'
    c fs cat :/written | cmp - "$CLUSTER/bucket/small"
    until_ok 20 c config set worker.cache_bytes=300MiB
    worker_says status '.capacity_bytes == 300 * 1048576'
    head -c 70M /dev/zero | tr '\0' x | c fs put - :/more
    until_ok 20 eval '! c config set --dry-run worker.cache_bytes=64MiB'
    run -1 c config set worker.cache_bytes=64MiB
    has "that it cannot evict"
}

@test "settings survive the leader, and a worker that was down gets them and keeps them without a master" {
    local leader
    leader=master-$(answer_of 20 leading_master)
    until_ok 20 c config set worker.cache_bytes=290MiB # another master may have led during the earlier tests, and may lead again
    kill -9 "$(pid_of worker)" "$(pid_of "${leader%-1}")"
    until_ok 30 shows '.exceptions[0].state == "not reached"' config set worker.cache_bytes=280MiB --timeout 2s
    run -3 c log audit --changes
    has "are missing"
    cluster_start
    until_ok 20 c config set worker.cache_bytes=280MiB
    until_ok 20 shows 'map(.master) | unique | length >= 2' log audit --changes
    c local down --force
    start worker cv-worker -c "$CLUSTER/curvine.yaml" -s worker.buffer_bytes=48MiB
    until_ok 20 worker_says status '.capacity_bytes == 280 * 1048576'
    worker_says config '.worker | .fill_parallel.value == 3 and .buffer_bytes.origin == "--set"'
    stop worker
    [ "$stopped" = 0 ]
}
