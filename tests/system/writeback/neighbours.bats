#!/usr/bin/env bats
# Mode fs beside logs and other jobs, and what readers of the bucket see of removed data. test_ledger_*.c have the rules.
# run-bats: 35 s
load ../lib
load ../s3
load ../writeback
load ../restart

teardown() {
    [ -n "$BATS_TEST_COMPLETED" ] || { c sync status --files; c sync errors; tail ./*.log; } || true
    end_started
    fusermount3 -uzq m2 || true
    fusermount3 -uzq m || true
    cluster_stop
}

attach_directory() { # OPTION...
    [ -d c ] || up
    mkdir -p store
    c mount "file://$PWD/store" :/s "$@"
    c mount :/s m
}

files_are() {
    [ "$(find store -type f -printf '%P\n' | LC_ALL=C sort | xargs)" = "$1" ]
}

flushes_only_its_open_files() { # OPTION...
    attach_directory "$@"
    mkdir m/a m/b
    echo whole | tee m/a/model >m/b/model
    saved
    start writer python3 -c 'import os, signal
files = [open(f"m/{job}/model", "wb", 0) for job in "ab"]
for f in files:
    f.write(b"half")
    os.fsync(f.fileno())
print("written", flush=True)
signal.pause()'
    until_ok 20 grep -q written writer.log
    c sync flush --open :/s/a
    [ "$(cat store/a/model store/b/model)" = halfwhole ]
    [ "$(c sync status --files --json | jq -r '.[] | .path + " " + .state')" = ":/s/b/model open" ]
    stop writer KILL
}

@test "a flush of one directory sends the open files of no other" {
    flushes_only_its_open_files --mode fs
}

@test "with --rw, a flush of one directory sends the open files of no other" {
    flushes_only_its_open_files --rw
}

@test "with --rw, a renamed directory takes the good object of a file that is being rewritten" {
    attach_directory --rw
    mkdir m/d
    seq 5000 | tee good >m/d/model
    start writer python3 -c 'import os, time
with open("m/d/model", "wb", 0) as f:
    f.write(b"half")
    os.fsync(f.fileno())
    print("written", flush=True)
    while not os.path.exists("go"):
        time.sleep(0.05)
    f.write(b" and the rest")
print("closed", flush=True)'
    until_ok 20 grep -q written writer.log
    mv m/d m/e
    files_are e/model
    cmp good store/e/model
    touch go
    until_ok 20 grep -q closed writer.log
    [ "$(cat store/e/model)" = "half and the rest" ]
}

@test "with --rw, no close succeeds on a file that the crash of another mount has blocked" {
    attach_directory --rw
    head -c 1M /dev/zero >m/shared
    mkdir m2
    start fuse cv-fuse -c c/curvine.yaml :/s "$PWD/m2"
    until_ok 20 mountpoint -q m2
    start writer python3 -c 'import time
with open("m2/shared", "r+b", 0) as f:
    while f.write(b"n"):
        print("writing", flush=True)
        time.sleep(0.001)'
    until_ok 20 grep -q writing writer.log
    writer_fails() { grep -q Error writer.log || { crash fuse && false; }; }
    until_ok 20 writer_fails
    until_ok 40 count_is blocked 1
    run ! dd if=<(echo survivor) of=m/shared bs=4K seek=200 conv=notrunc
    cmp store/shared <(head -c 1M /dev/zero)
    run c sync errors
    has "sync retry --overwrite"
    grep "cv sync errors" c/log/fuse-*.log
    c sync retry --overwrite :/s/shared
    saved
    grep -q survivor store/shared
    stop fuse
}

@test "a log that stays open is not sent again, and a flush of its directory ends the delay of a closed one" {
    s3_start data
    attach --mode fs --param part_size=5MiB
    mkdir m/job
    start writer python3 -c 'import os, sys, time
with open("m/job/events", "ab", 0) as f:
    for step, line in enumerate([os.urandom(20 << 20), b"second"]):
        f.write(line)
        os.fsync(f.fileno())
        print(step, flush=True)
        while not os.path.exists(f"go{step}"):
            time.sleep(0.05)'
    until_ok 30 grep -q 0 writer.log
    c sync flush --open
    touch go0
    until_ok 30 grep -q 1 writer.log
    c sync flush --open
    s3_get data job/events | cmp - m/job/events
    [ "$(count sent_bytes)" -lt $((30 << 20)) ]
    touch go1
    saved
    echo third >>m/job/events
    c --timeout 30s sync flush :/s/job # its delay is 40 s
    s3_get data job/events | cmp - m/job/events
}

@test "an open log is sent whole if another program deletes its object, and does not replace another's" {
    s3_start data
    attach --mode fs
    {
        head -c 5M /dev/urandom >&7
        sync m/events
        c sync flush --open
        s3_delete data events
        echo second >&7
        sync m/events
        c sync flush --open
        s3_get data events | cmp - m/events
        echo theirs | s3_put data events -
        echo third >&7
        sync m/events
        run ! c sync flush --open
        [ "$(s3_get data events)" = theirs ]
    } 7>>m/events
}

@test "a log goes on after a crash of the mount's daemon" {
    up
    mkdir store
    c mount "file://$PWD/store" :/s --mode fs
    start fuse cv-fuse -c c/curvine.yaml :/s "$PWD/m"
    until_ok 20 mountpoint -q m
    head -c 10K /dev/zero >m/events
    saved
    start writer python3 -c 'import time
with open("m/events", "ab", 0) as f:
    while f.write(b"step"):
        print("writing", flush=True)
        time.sleep(0.001)'
    until_ok 20 grep -q writing writer.log
    writer_fails() { grep -q Error writer.log || { crash fuse && false; }; }
    until_ok 20 writer_fails
    echo restarted >>m/events
    saved
    cmp m/events store/events
    stop fuse
}

@test "a failed write delays a marker unless the file is a log, even if it was printed like one" {
    attach_directory --mode fs
    mkdir m/{log,data}
    c quota set :/s --bytes 1MiB
    for file in log/job.out data/labels.txt; do run ! sh -c "{ echo cat; echo dog; seq 9000000; } >m/$file"; done
    c quota set :/s --bytes 1GiB
    for job in data log; do until_ok 20 sh -c "echo 1 >m/$job/latest"; done
    until_ok 30 test -s store/log/latest
    marker_waits() { grep "data/latest.*data/labels.txt" <(c sync status --files); }
    until_ok 10 marker_waits
    grep data/labels.txt <(c sync errors)
    files_are log/latest
}

@test "a swapped checkpoint can be resumed at any time, from another attachment" {
    s3_start data
    s3_proxy --path /last/ --rules "$PWD/rules"
    s3_params=("${s3_params[@]/$s3_endpoint/$s3_proxy_endpoint}")
    attach --mode fs
    save() { mkdir m/new && for name in a b .metadata; do seq "$1" 2000 >m/new/$name; done; }
    save 1
    mv m/new m/last
    saved
    c sync pause
    save 2
    mv m/last m/old
    mv m/new m/last
    rm -r m/old
    echo "--status 403 --method PUT" >rules
    c sync resume
    until_ok 30 eval 'c sync errors | grep -q :/s/last'
    c mount s3://data :/other "${s3_params[@]}"
    aside=$(c fs ls -1a :/other | grep '^.curvine-new-.*-last')
    for name in a b .metadata; do c fs cat ":/other/$aside/$name" | cmp - m/last/$name; done
    rm rules
    saved
    keys_are "last/.metadata last/a last/b"
}

@test "a new attachment keeps no removed data in the store, and says so" {
    up
    mkdir store
    run -0 c mount "file://$PWD/store" :/s --mode fs
    has "lives only in the cache"
    c mount :/s m
    seq 5000 >m/first.csv
    saved
    c sync pause
    seq 5000 | tee m/unsaved >m/second.csv
    rm m/first.csv m/unsaved
    c sync resume
    saved
    files_are second.csv
    run -0 c trash restore :/s
    has "lives only in the cache"
    [ "$(cd m && echo *)" = "second.csv unsaved" ]
}

flush_knows_removed_rows() { # OPTION...
    mkdir store
    seq 5000 | tee store/first.csv >store/model
    attach_directory "$@"
    exec 7<m/first.csv
    rm m/first.csv
    seq 10 >m/second.csv
    run -0 c sync flush # beside the model, the prefix is no table
    has "while they are open: 1"
    rm m/model
    run -1 c sync flush
    has "would also get removed rows"
    cmp - <(seq 5000) <&7
    exec 7<&-
    c sync flush
    files_are second.csv
}

@test "the flush of a table succeeds only when the rows of a removed, open file have left the store" {
    flush_knows_removed_rows --mode fs
}

@test "with --rw, the flush of a table succeeds only when the rows of a removed, open file have left the store" {
    flush_knows_removed_rows --rw
}

@test "no attachment, frozen set or copy shows the trash that a store keeps" {
    s3_start data
    up
    c mount s3://data/results :/s --mode fs "${s3_params[@]}"
    run -0 c trash keep :/s 24h
    has "may take those for data"
    seq 5000 >rows
    for name in removed kept; do c fs put rows :/s/$name; done
    saved
    c fs rm :/s/removed
    saved
    [[ $(keys) == "results/.curvine-staging-"*" results/kept" ]]
    c mount s3://data :/all "${s3_params[@]}"
    [ "$(c fs ls -1a :/all/results)" = kept ]
    c freeze s3://data/results :/set "${s3_params[@]}"
    [ "$(c fs ls -1a :/set)" = kept ]
    mkdir copy
    c copy s3://data "file://$PWD/copy" "${s3_params[@]/--param/--from-param}"
    [ "$(find copy -type f)" = copy/results/kept ]
}

@test "a detach waits for the copies that a new leader keeps for a silent client" {
    up
    cv local down --dir c
    sed -i 's/^master:$/&\n  session_timeout_ms: 8s/' c/curvine.yaml
    cluster_start
    mkdir store
    seq 50000 >store/old
    c mount "file://$PWD/store" :/s --mode fs
    start fuse cv-fuse -c c/curvine.yaml :/s "$PWD/m"
    until_ok 20 mountpoint -q m
    ls m/old
    kill -KILL "$(pid_of master)"
    signal_mount KILL "${started[fuse]}"
    stop fuse KILL
    fusermount3 -uz m
    cluster_start
    c fs rm :/s/old
    c umount --wait -y :/s
    [ -z "$(find store -mindepth 1)" ]
}

# A program with the name of Ganesha's process stands for it.
@test "the COMMIT of an NFS client finishes a file, and the fsync of a program does not" {
    attach_directory --rw
    cat >commit.py <<'END'
import os, signal, sys
with open("/proc/self/comm", "w") as name:
    name.write(sys.argv[1])
f = open("m/" + sys.argv[1], "wb", 0)
f.write(b"result")
os.fsync(f.fileno())
print("committed", flush=True)
signal.pause()
END
    for name in trainer ganesha.nfsd; do
        start $name python3 commit.py $name
        until_ok 20 grep -q committed $name.log
    done
    [ "$(cat store/ganesha.nfsd)" = result ]
    [ ! -s store/trainer ]
    stop trainer KILL
    stop ganesha.nfsd KILL
}
