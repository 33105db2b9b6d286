#!/usr/bin/env bats
# cv fsck: each kind of damage is planted, found without a change, and repaired. (MEMORY_DIFFERS: test_meta_fsck.c.)
# run-bats: 90 s
load ../lib

DIR=4 FILE=8 # types of names

teardown() {
    end_started
    [ ! -e mount.log ] || fusermount3 -uz m 2>/dev/null || true
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 8 c/log/* || true
    cluster_stop
    [ ! -d n ] || CLUSTER=n cluster_stop
}

up() {
    cluster_start --capacity 1GiB &>>up.log
    head -c 3000000 /dev/urandom >big
    echo small >small
}

inode() {
    c fs stat --json ":$1" | jq '.. | .inode? // empty'
}

stopped() {
    [ "$(c local status --json | jq ".[] | select(.daemon == \"cv-$1\") | .pid // 0")" = 0 ]
}

end_daemon() {
    kill "$(c local status --json | jq ".[] | select(.daemon == \"cv-$1\") | .pid")"
    until_ok 20 stopped "$1"
}

# Lines for cv-damage on stdin.
damage() {
    local cluster=$(c cluster status --json | jq -r .cluster)
    end_daemon master
    "$CV_TOOLS/cv-damage" c/master/rows "$cluster"
    cluster_start &>>up.log
    until_ok 20 eval 'c node list --json | jq -ne "any(input[]; .capacity > 0)"'
}

# STATUS OPTION...: "KIND PATH" of each finding goes to $output, the whole answer to the file said.
fsck() {
    local code=0
    c fsck --json "${@:2}" >said 2>plan </dev/null || code=$?
    cat plan
    jq -c . said
    output=$(jq -r '.findings[] | "\(.kind) \(.path // .inode)"' said)
    [ $code = "$1" ]
}

# The worker's file that has the content of this one.
backing() {
    find c/worker/files -type f -exec cmp -s -n 100000 "$1" {} \; -print
}

spoil() {
    printf 'not what was here' | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

# With its first heartbeat a worker looks for stray blocks by itself, then not for minutes.
has_swept() {
    curl -sS "http://127.0.0.1:$(awk '$1 == "http_port:" { port = $2 } END { print port }' c/curvine.yaml)/metrics" |
        awk '$1 == "curvine_worker_heartbeats_total" { n = $2 } END { exit n < 2 }'
}

@test "damaged metadata is found and repaired, and no content is lost" {
    up
    mkdir -p t/{count,links,moved,twice,nameless,gone/sub,loop/in,ok} src/d
    for f in t/{count,links,moved,twice,nameless,gone/sub,loop/in,ok}/f t/{typed,deleted} src/{a,b,d/c}; do echo "$f" >"$f"; done
    cp big t/dangling
    until_ok 20 has_swept
    c fs put -r t :/t
    c fs ln :/t/links/f :/t/links/g
    c mount "file://$PWD/src" :/s
    c fs cat :/s/a :/s/b :/s/d/c
    fsck 0
    [ "$(jq -c '[.status, .directories, .files]' said)" = '["clean",14,15]' ]
    t=$(inode /t) nameless=$(inode /t/nameless/f) loop=$(inode /t/loop) dangling=$(inode /t/dangling)
    deleted=$(inode /t/deleted) ok=$(inode /t/ok/f)
    damage <<END
set $(inode /t/count) entries 7
set $(inode /t/links/f) nlink 1
set $(inode /t/moved) parent 1
name $(inode /t/ok) again $(inode /t/twice) $DIR
unname $(inode /t/nameless) f
delete $(inode /t/gone) inode
unname $t loop
name $(inode /t/loop/in) back $loop $DIR
set $loop parent $(inode /t/loop/in)
name $t typed $(inode /t/typed) $DIR
delete $dangling inode
unname $t deleted
set $deleted flags 8
orphan $ok
name $ok below $(inode /t/count/f) $FILE
delete $(inode /s/a) inode
unname $(inode /s) b
delete $(inode /s/d) inode
END
    fsck 3
    for finding in "ENTRY_COUNT :/t/count" "LINK_COUNT :/t/links/f" "PARENT_WRONG :/t/moved" "NAME_EXTRA :/t/ok/again" \
        "INODE_NAMELESS $nameless" "DIRECTORY_MISSING :/t/gone" "NAME_EXTRA $loop" "NAME_TYPE :/t/typed" \
        "NAME_DANGLING :/t/dangling" "ROWS_STRAY $dangling" "BLOCKS_STRAY $dangling" "ORPHAN_FORGOTTEN $deleted" \
        "ROWS_STRAY $ok" "NAME_DANGLING :/s/a"; do
        has "$finding"
    done
    grep "it was in :/t/nameless" said
    all=$output
    fsck 3 :/t/count/
    [ "$output" = "ENTRY_COUNT :/t/count" ]
    fsck 0 :/t/twice/f
    CV_TEST_BOUNDS=fsck_findings=2 fsck 3
    jq -e '.findings_left_out > 10 and .status == "damaged"' said
    fsck 3 --repair # nobody says yes
    grep "ENTRY_COUNT .*correct the counts" plan
    grep "nothing was changed" plan
    fsck 3
    [ "$output" = "$all" ]

    fsck 0 --repair --yes
    jq -e '.status == "repaired" and any(.repaired[]; .kind == "BLOCKS_STRAY")' said
    until_ok 20 eval '[ -z "$(backing big)" ]'
    damage </dev/null # the repairs outlast a restart
    fsck 0
    c fs mv ":/t/nameless/lost+found.$nameless" :/t/nameless/f
    c fs mv ":/lost+found.$loop" :/t/loop
    c fs rm :/t/links/g
    c fs get -r :/t back
    rm t/dangling t/deleted
    diff -r t back
    c fs get -r :/s store
    diff -r src store
}

@test "cached data that is wrong is dropped; files with lost data are deleted only on request" {
    up
    mkdir src
    for f in src/{corrupt,differs,changed,fine}; do head -c 2500000 /dev/urandom >"$f"; done
    c mount "file://$PWD/src" :/s
    c load -r :/s
    fsck 0 --bucket
    [ "$(jq -c '[.data_read, .compared_with_bucket]' said)" = "[10000000,10000000]" ]
    spoil "$(backing src/corrupt)" 1500000
    echo more >>src/changed
    touch -r src/differs time
    spoil src/differs 2400000
    touch -r time src/differs
    fsck 0 --quick
    fsck 3
    [ "$output" = "CACHE_CORRUPT :/s/corrupt" ]
    grep "1 MiB from byte 1048576" said
    fsck 3 --bucket :/s
    [ "$(xargs <<<"$output")" = "OBJECT_CHANGED :/s/changed CACHE_DIFFERS :/s/differs CACHE_CORRUPT :/s/corrupt" ]
    fsck 0 --bucket --repair -y
    c fs get -r :/s store
    diff -r src store

    c fs put small :/inline
    c fs put small :/garbled
    end_daemon worker
    cp -a c/worker earlier
    cluster_start &>>up.log
    c fs put big :/missing
    end_daemon worker
    fsck 3 --quick
    has "NOT_CHECKED :/missing"
    jq -e '.status == "incomplete"' said
    rm -r c/worker
    mv earlier c/worker
    damage <<<"delete $(inode /inline) inline"$'\n'"garble $(inode /garbled)"
    c fs put big :/corrupt
    c fs put src/fine :/fine
    end_daemon worker
    rm "$(backing big)" # (written data gets checksums after 30 s: tests/stress/health.bats changes a byte)
    cluster_start &>>up.log
    until_ok 20 eval 'c fs cat :/fine >/dev/null'
    fsck 3 --repair -y
    for finding in "INODE_UNREADABLE :/garbled" "DATA_CORRUPT :/corrupt" "DATA_MISSING :/inline" "DATA_MISSING :/missing"; do
        has "$finding"
    done
    grep -e --delete-lost said
    fsck 0 --repair --delete-lost -y
    [ "$(c fs ls :/ --json | jq -r '.[].name' | xargs)" = "fine s" ]
    c fs cat :/fine | cmp - src/fine
}

churn() {
    while c fs put -r t :/a/t && c fs ln :/b/f :/a/t/link && c fs mv :/a/old :/b/old && c fs truncate --size 10 :/a/t/big &&
        c fs mv :/b/old :/a/old && c fs rm -r :/a/t && c fs put big ":/w/$(wc -l <rounds)"; do
        echo >>rounds
    done
}

@test "changes that go on meanwhile cause no finding, with pages of one row" {
    export CV_TEST_BOUNDS=meta_fsck_rows=1
    up
    mkdir -p t/{1,2,3}
    touch t/{1,2,3}/{1..20} rounds
    cp big t/
    c fs mkdir :/a :/b
    mkdir src
    c mount "file://$PWD/src" :/w --mode fs
    c fs put -r t :/a/old
    c fs put small :/b/f
    damage </dev/null # brings the inodes to the database
    start churn churn
    while [ "$(wc -l <rounds)" -lt 5 ]; do
        alive churn
        fsck 0 --bucket
    done
}

@test "wrong usage is refused" {
    run -2 c fsck --delete-lost
    has "needs --repair"
    run -2 c fsck --quick --bucket
    has "choose one"
    run -2 c fsck -j 0
    has "expected a number"
}

@test "damage in the write-back queue, the trash and the jobs is repaired, and the bucket gets every file" {
    up
    mkdir -p bucket t/old
    for f in t/{a,b,gone,trashed,kept,old/f}; do echo "$f" >"$f"; done
    c mount --mode fs "file://$PWD/bucket" :/m
    c trash keep :/m 24h
    c sync pause :/m
    c fs put -r t :/m/t
    gone=$(inode /m/t/gone) trashed=$(inode /m/t/trashed)
    c fs rm :/m/t/trashed :/m/t/kept
    c fs mv :/m/t/old :/m/t/new
    for _ in 1 2; do run -1 c load --files-from - <<<:/nowhere; done
    fsck 0
    damage <<END
unqueue $(inode /m/t/a) item
unqueue $(inode /m/t/b) due
unqueue $(inode /m/t/new) move
delete $gone inode
delete $trashed inode
unjob 1
END
    fsck 3
    for finding in "SYNC_FORGOTTEN :/m/t/"{a,b,new} "SYNC_STRAY $gone" "SYNC_COUNT $(inode /m)" "TRASH_STRAY $trashed" JOB_STRAY; do
        has "$finding"
    done
    fsck 0 --repair --yes
    c trash restore :/m/t/kept
    c jobs show 2 | grep nowhere
    c sync resume :/m
    c sync flush
    rm t/{gone,trashed}
    mv t/old t/new
    diff -r t bucket/t
    [ "$(c sync status --json | jq '.[0].pending')" = 0 ]
    fsck 0
}

# The backup names the old worker, and that still responds at its address.
restore_beside() {
    up
    c fs put big :/f
    c backup b
    CLUSTER=n cluster_start --capacity 1GiB
    cv local down --dir n
    rm -r n/journal n/master n/worker
    CLUSTER=n c restore b
    CLUSTER=n cluster_start
}

@test "a cluster that was restored beside the old one neither reads nor changes the old workers' data" {
    restore_beside
    mkdir m
    start mount cv-fuse -c n/curvine.yaml -s fuse.deadline_ms=2s :/ m
    until_ok 20 grep -q ': ready$' mount.log
    run dd of=m/f conv=notrunc,fsync <<<changed
    stop mount
    c --timeout 10s fs cat :/f | cmp - big
    [ "$status" != 0 ]
    cv --dir n fs stat :/f
    run ! cv --dir n --timeout 2s fs get :/f got
}

@test "a cluster that was restored beside the old one does not count the old workers' data as its own" {
    restore_beside
    CLUSTER=n fsck 3 --quick
    has "DATA_MISSING :/f"
    fsck 0
}

@test "a check waits for a worker that has yet to register with a new leader" {
    up
    c fs put big :/f
    set_master worker_down_ms 5m
    worker=$(pid_of worker)
    kill_daemon master
    kill -STOP "$worker"
    start master cv-master -c c/curvine.yaml
    until_ok 20 grep ': ready$' master.log
    start early cv --dir c fsck --quick
    until_ok 20 eval '! alive early || grep "waiting for 1 of 1 workers" early.log'
    kill -CONT "$worker"
    stop early 0
    [ "$stopped" = 0 ]
    run -0 cat early.log
    has clean
}
