#!/usr/bin/env bats
# Each way to a store has one deadline, the user's, and it counts from the last progress. All rows run at once. ONLY=WAY chooses one.
# run-bats: 70 s, long
load ../lib
load ../s3
load ../gateway

# Mounts wait for 4 s, the gateway for 8 s, and cv for 30 s. A fault lasts for so many seconds, or for good.
table() {
    cat <<'END'
read     |    | --method GET --trickle 100000 |
jump     |    | --method GET --trickle 50000  | --param prefetch=no
silence  |    | --method GET --stall 0        |
patch    |    | --method GET --trickle 100000 | --mode fs
get      |    | --method GET --trickle 100000 |
headers  |    | --method HEAD --wait 4        |
tags     |    | --method GET --wait 4         | --rw
page     |    | --method GET --wait 4         | --rw --param prefetch=no --param order=sorted
renamed  | 20 | --method GET --status 503     | --mode fs --param prefetch=no
refresh  | 20 | --status 503                  |
freeze   | 20 | --status 503                  |
clean    | 20 | --status 503                  | --mode fs
upload   | 35 | --method PUT --status 503     | --rw
download | 35 | --method GET --status 503     |
END
}

setup_file() {
    s3_install
}

# Each way but jump begins the fault when it is ready.
hurt() {
    echo "$fault" >"$way.rule"
    [ -z "$seconds" ] || { sleep "$seconds" && rm "$way.rule"; } &
}

gateway() { # STATEMENT
    PYTHONPATH=$CV_ROOT/tests/external/gateway python3 -c "from gateway_client import Client, direct; s3, store = Client(), direct(); $1"
}

way_read() {
    ls -l m/read
    hurt
    cmp m/read/f file
}

# These bytes are not cached, so each call must bring its own.
way_jump() {
    cat file file file | s3_put data jump/large -
    python3 - "$fault" <<'END'
import mmap, os, sys
fd, into = os.open("m/jump/large", os.O_RDONLY | os.O_DIRECT), mmap.mmap(-1, 300 << 10)
os.preadv(fd, [mmap.mmap(-1, 4096)], 0)
with open("jump.rule", "w") as rule:
    rule.write(sys.argv[1])
assert os.preadv(fd, [into], 2 << 20) == len(into) and into[:] == open("file", "rb").read(len(into))
END
}

way_silence() {
    ls -l m/silence
    hurt
    grep "timed out" <(cat m/silence/f 2>&1)
}

way_patch() {
    ls -l m/patch
    hurt
    printf new | dd of=m/patch/f conv=notrunc,fsync
    cmp m/patch/f <(printf new; tail -c +4 file)
}

way_get() {
    ls -l m/get
    hurt
    gateway 'assert s3("GET", "/get/f").ok().body == open("file", "rb").read()'
}

way_headers() {
    gateway 'store("PUT", "/data/headers/typed", b"x", headers={"content-type": "text/odd"}).ok()'
    ls -l m/headers
    hurt
    gateway 'assert s3("GET", "/headers/typed").ok().headers["content-type"] == "text/odd"'
}

way_tags() {
    gateway 'store("PUT", "/data/tags/tagged", b"x", headers={"x-amz-tagging": "colour=blue"}).ok()'
    ls -l m/tags
    hurt
    gateway 'assert b"blue" in s3("GET", "/tags/tagged", query={"tagging": ""}).ok().body'
}

# Without its page, the gateway would import the names, for a HEAD each.
way_page() {
    hurt
    gateway 'assert s3.keys("page") == ["d/f", "f"]'
    [ "$(grep -c '^HEAD.*/f' page.log)" = 0 ]
}

way_renamed() {
    s3_put data renamed/d/unlisted/f file
    ls m/renamed/d
    hurt
    mv m/renamed/d m/renamed/e
    while [ -e renamed.rule ]; do
        c sync errors :/renamed
        sleep 2
    done
    c sync flush :/renamed
    s3_get data renamed/e/unlisted/f | cmp - file
}

way_refresh() {
    ls m/refresh
    s3_put data refresh/new file
    hurt
    c sync :/refresh 2>&1 | grep "1 new, 0 changed"
}

way_freeze() {
    hurt
    c freeze --no-versions :/freeze
}

way_clean() {
    hurt
    c sync clean :/clean
}

# The two copies name their ends by URI, so the job itself asks the store.
way_upload() {
    mkdir source
    cp file source/new
    hurt
    c copy "file://$PWD/source" s3://data/upload "${params[@]}"
    s3_get data upload/new | cmp - file
}

way_download() {
    mkdir target
    hurt
    c copy s3://data/download/d "file://$PWD/target" "${params[@]}"
    cmp target/f file
}

@test "no way gives up before its deadline, which counts from the last progress" {
    local way seconds fault options port params only failed=()
    local -A pids
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    s3_start data
    head -c 1M /dev/urandom >file
    up
    set_gateway deadline_ms 8s
    c config set fuse.deadline_ms=4s
    mkdir m
    c mount :/ m
    while IFS='|' read -r -u 4 way seconds fault options; do
        way=${way// /} seconds=${seconds// /} port=$(free_port) only=
        [ "${ONLY:-$way}" = "$way" ] || continue
        [ "$way" != download ] || only=/d/f
        [ "$way" != renamed ] || only=unlisted%2F
        s3_put data "$way/f" file
        s3_put data "$way/d/f" file
        start "$way" "$CV_ROOT/tests/s3/fault-proxy" --listen "$port" --to "$s3_port" --rules "$way.rule" --path "$only"
        until_ok 20 grep -q ready "$way.log"
        params=("${s3_params[@]/endpoint=*/endpoint=http://127.0.0.1:$port}")
        # shellcheck disable=SC2086
        c mount "s3://data/$way" ":/$way" "${params[@]}" $options
        "way_$way" >"$way.out" 2>&1 3>&- 4<&- &
        pids[$way]=$!
    done 4< <(table)
    for way in "${!pids[@]}"; do
        wait "${pids[$way]}" && grep -q hurt "$way.log" && continue
        failed+=("$way")
        tail -n 5 -v "$way.out"
    done
    rm -f ./*.rule
    [ "${failed[*]}" = "" ]
}
