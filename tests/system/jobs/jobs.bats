#!/usr/bin/env bats
# Jobs on the cache: cv jobs, filters, ranges, lists, verify, pins.
# run-bats: 25 s
load ../lib
load ../jobs

attach() {
    jobs_up
    make_files
    c mount "file://$PWD/src" :/d
}

@test "a detached load is paused, resumed and freed of its limit, and counts each file once" {
    CV_TEST_BOUNDS=job_page=2,job_window=4 attach
    id=$(c load -r --detach -T 1 --limit 10KiB :/d)
    until_ok 20 job_is "$id" '.files == 32 and .state == "running"'
    c jobs pause "$id"
    until_ok 20 job_is "$id" '.state == "paused" and .driver == null'
    [ "$(job "$id" .cursor)" = empty ]
    run -1 c jobs retry "$id"
    has "is 'paused'"
    c jobs resume "$id"
    until_ok 20 job_is "$id" '.driver != null'
    c jobs limit "$id" off
    [ "$(counts jobs watch "$id")" = "[$files,$bytes,0]" ]
    [ "$(job "$id" '[.state, .progress, .files_total, .bytes_total]')" = "[\"done\",100,$files,$bytes]" ]
    [ "$(counts verify -r :/d)" = "[$files,$bytes,0]" ]
    [ "$(c jobs list -o json | jq -c 'map(.kind)')" = '["load","verify"]' ]
    [ "$(c jobs list --active -o json | jq length)" = 0 ]
    run -1 c jobs cancel "$id"
    run -1 c jobs show 99
    has "there is no job 99"
    run -1 c load --detach :/d
    has "add -r"
}

@test "Ctrl-C cancels a load but not a watch, and retry finishes it" {
    attach
    start load cv --dir "$CLUSTER" load -r --limit 10KiB :/d
    until_ok 20 job_is 1 '.files > 0'
    stop load INT
    [ "$stopped" = 1 ]
    grep "load: interrupted after" load.log
    until_ok 20 job_is 1 '.state == "cancelled"'
    c jobs retry 1
    c jobs pause 1
    start watch cv --dir "$CLUSTER" jobs watch 1
    until_ok 20 grep "job 1 is paused" watch.log
    stop watch INT
    c jobs limit 1 off
    c jobs resume 1
    [ "$(counts jobs watch 1)" = "[$files,$bytes,0]" ]
}

@test "filters and ranges choose what is loaded and freed" {
    attach
    touch -d 2020-01-01 src/a.txt
    [ "$(counts load -r :/d --include '*.txt' --exclude a-b)" = "[11,1007,0]" ]
    [ "$(c load --check :/d --include '*.txt' -o json | jq -c '.[0] | [.files, .cached]')" = "[21,1007]" ]
    [ "$(counts free -r :/d --older 2021-01-01)" = "[1,7,0]" ]
    [ "$(counts load -r :/d --min-size 1MiB --range -1KiB)" = "[3,3072,0]" ]
    [ "$(c load --check :/d/z -o json | jq '.[0].cached')" = $((3 << 20)) ]
    c verify -r :/d/z --range 2MiB-
    run -1 c verify :/d/z/1 --range 0-1
    has "block 0 is not in the cache"
    for wrong in "--range 5-1" "--limit 100" "--newer 7" "--min-size 2 --max-size 1" "--check --detach"; do
        run -2 c load -r :/d $wrong
    done
}

@test "lists of paths as people save them; failures are kept with their reasons, up to a bound" {
    CV_TEST_BOUNDS=job_notes=50 attach
    printf '\xef\xbb\xbfa.txt\r\n\r\n# a remark\r\n  "a/1.txt" \r\n./a.txt\r\n:/d/a/2.txt' >list
    [ "$(counts load --files-from list :/d)" = "[3,207,0]" ]
    [ "$(tail -c +4 list | iconv -f utf-8 -t utf-16 | counts verify --files-from - :/d)" = "[3,207,0]" ]
    [ "$(cd src && find . -name '*.jpg' -print0 | counts load -0 --files-from - :/d)" = "[10,1000,0]" ]
    run -2 c load --files-from /dev/null :/d
    has "has no paths"
    run -1 c load --files-from list
    has "line 1 of the list"
    # Longer than one page of the record.
    { printf 'red\e[31m\n' && seq -f "%g-$(printf '%0200d' 0)" 600 && echo a.txt; } >long
    id=$(c load --detach --files-from long :/d)
    run -1 c jobs watch "$id"
    has 'failed: :/d/red\x1b[31m'
    [ "$(job "$id" '[.state, .files, .failed, (.failures | length), .failures[49].path[:7], .failures[49].error]')" = \
        '["failed",1,601,50,":/d/49-","ENOENT"]' ]
}

@test "verify finds a changed object and a damaged disk" {
    attach
    c load -r :/d
    echo changed >src/a.txt
    run -1 c verify -r :/d
    has "failed: :/d/a.txt"
    has "1 FAILED"
    c load -r :/d
    cached=$(find "$CLUSTER/worker" -type f -size 3072k | head -1)
    echo damage | dd of="$cached" bs=1 seek=2000000 conv=notrunc
    c verify -r --quick :/d
    run -1 c verify -r :/d
    has "was damaged and is dropped"
    c load -r :/d
    c verify -r :/d
}

@test "pinned files outlast free and a load that overflows the cache; pins leave space" {
    CAPACITY=64MiB attach
    mkdir src/more
    for i in $(seq 10); do truncate -s 8M src/more/$i; done
    c pin -r :/d/z :/d/a
    run -1 c load -r :/d/more
    job_is 2 '.state == "partial" and .missing > 0'
    run -0 c free -r :/d
    has "kept: it is pinned"
    c verify -r :/d/z :/d/a
    run -1 c pin -r :/d/more
    has "would pin over 80% of the cache"
    c pin -r :/d/z
    c unpin -r :/d
    c free -r :/d
    [ "$(c load --check :/d -o json | jq '.[0].cached')" = 0 ]
}

@test "a job has the rights of its user" {
    needs_root "acts as another user"
    attach
    chmod 700 src/z
    chmod 755 src "$CLUSTER" "$CLUSTER/run"
    install -m 644 /dev/null "$CLUSTER/none.yaml"
    install "$(command -v cv)" "$CLUSTER/cv"
    other() { setpriv --reuid 4711 --regid 4711 --clear-groups env HOME=/nonexistent "$CLUSTER/cv" --config "$CLUSTER/none.yaml" --cluster "unix:$CLUSTER/run/master.sock" "$@"; }
    id=$(other load -r --detach :/d)
    run -1 other jobs watch "$id"
    [ "$(job "$id" '[.files, .failures[].path, .failures[].error]')" = '[32,":/d/z/","EACCES"]' ]
    run -1 other copy :/d/a :/not-mine
    has EACCES
    run -1 other copy :/d/a "file://$PWD/out"
    has "only root"
    id=$(c load -r --detach --limit 1KiB :/d)
    run -1 other jobs cancel "$id"
    has "another user"
}

@test "export waits until the attachment's store has the files, or says why it cannot" {
    attach
    mkdir store
    c mount --mode fs "file://$PWD/store" :/w
    c sync pause :/w
    c copy :/d/a :/w/a
    run -1 c export -r :/w
    has "write-back is paused"
    c sync resume :/w
    [ "$(counts export -r :/w)" = "[20,2000,0]" ]
    diff -r src/a store/a
    run -1 c export :/d/a.txt
    has "name one with --to URI"
}
