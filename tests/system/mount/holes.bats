#!/usr/bin/env bats
# cv-fuse: what takes no space, what space is promised, and what df says of it.
# run-bats: 30 s, disk
load ../lib
load ../mounted

# Bytes a file takes, as stat(2) and du have it.
allocated_of() {
    echo $(($(stat -c %b "$1") * 512))
}

# Data of a file by lseek(2), as qemu-img, cp and tar look for it: "from-to ...", in KiB.
data_of() {
    python3 - "$1" <<'PY'
import errno, os, sys
fd, at, found = os.open(sys.argv[1], os.O_RDONLY), 0, []
while True:
    try:
        data = os.lseek(fd, at, os.SEEK_DATA)
    except OSError as e:
        assert e.errno == errno.ENXIO
        break
    at = os.lseek(fd, data, os.SEEK_HOLE)
    found.append(f"{data // 1024}-{at // 1024}")
print(*found)
PY
}

# 4 KiB at 0, at 3 MiB, at 100 MiB and at the end of 200 MiB.
make_sparse() {
    python3 - "$1" <<'PY'
import os, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
for at in (0, 3 << 20, 100 << 20, (200 << 20) - 4096):
    os.pwrite(fd, os.urandom(4096), at)
PY
}

@test "a file that is only long takes no space" {
    truncate -s 1T f
    [ "$(stat -c %s f)" = 1099511627776 ]
    [ "$(du -k f | cut -f1)" = 0 ]
    [ -z "$(data_of f)" ]
    [ "$(cv --dir "$CLUSTER" fs du ":/test-$BATS_TEST_NUMBER" -o json | jq -r '.[0] | [.bytes, .space] | join(" ")')" = "1099511627776 0" ]
    printf x | dd of=f bs=1 seek=500000000000 conv=notrunc status=none
    [ "$(allocated_of f)" -le 8192 ]
    [ "$(data_of f)" = "$((500000000000 / 4096 * 4))-$((500000000001 / 1024))" ]
    truncate -s 5000 f
    [ "$(allocated_of f)" = 0 ]
}

# bats test_tags=long
@test "cp, tar and rsync keep holes" {
    make_sparse f
    [ "$(allocated_of f)" = 16384 ]
    [ "$(data_of f)" = "0-4 3072-3076 102400-102404 204796-204800" ]
    cp f plain
    cp --sparse=always f always
    cat f >dense
    [ "$(allocated_of dense)" = 209715200 ]
    cp --sparse=always dense dug
    tar cSf "$BATS_TEST_TMPDIR/t.tar" f
    [ "$(stat -c %s "$BATS_TEST_TMPDIR/t.tar")" -lt 100000 ]
    mkdir out
    tar xSf "$BATS_TEST_TMPDIR/t.tar" -C out
    rsync -S dense synced
    forget
    for g in plain always dug out/f synced; do
        cmp f $g
        [ "$(allocated_of $g)" -le 300000 ] || { echo "$g: $(allocated_of $g)"; false; }
    done
}

@test "what was changed in a mapping is data for who opens the file then" {
    python3 - <<'PY'
import mmap, os, subprocess
fd = os.open("f", os.O_RDWR | os.O_CREAT)
os.pwrite(fd, b"x", 0)
os.ftruncate(fd, 64 << 20)
os.fsync(fd)
for _ in range(3): # the kernel has its pages, and would keep them
    os.close(os.open("f", os.O_RDONLY))
mapped = mmap.mmap(fd, 64 << 20)
mapped[30 << 20] = 7 # not told to anybody
assert os.lseek(os.open("f", os.O_RDONLY), 1 << 20, os.SEEK_DATA) == 30 << 20
subprocess.run(["cp", "f", "copy"], check=True)
assert os.pread(os.open("copy", os.O_RDONLY), 1, 30 << 20) == b"\7"
PY
}

@test "fallocate: allocated space, holes and zeros; what is not offered is refused" {
    random_file "$BATS_TEST_TMPDIR/r" 8388608
    cp "$BATS_TEST_TMPDIR/r" f
    cp "$BATS_TEST_TMPDIR/r" g
    for x in "-l 12M" "-n -o 20M -l 1M" "-p -o 1M -l 3M" "-p -o 5000000 -l 10000" "-z -o 100 -l 200000" "-z -n -o 7M -l 9M"; do
        fallocate $x f
        fallocate $x "$BATS_TEST_TMPDIR/r"
        cmp f "$BATS_TEST_TMPDIR/r"
        [ "$(stat -c %s f)" = "$(stat -c %s "$BATS_TEST_TMPDIR/r")" ]
        echo "$x: $(allocated_of f), beside: $(allocated_of "$BATS_TEST_TMPDIR/r")"
    done
    forget
    cmp f "$BATS_TEST_TMPDIR/r"
    local ours=$(allocated_of f) theirs=$(allocated_of "$BATS_TEST_TMPDIR/r")
    [ $((ours - theirs)) -lt 100000 ]
    [ $((theirs - ours)) -lt 100000 ]
    fallocate -p -l 8M g
    [ "$(allocated_of g)" = 0 ]
    run -1 fallocate -c -l 1M f
    [[ $output = *"not supported"* ]]
    run -1 fallocate -i -l 1M f
    [[ $output = *"not supported"* ]]
    run -1 fallocate -l 900T f
    [[ $output = *"No space left"* ]]
    cmp f "$BATS_TEST_TMPDIR/r"
}

requests() {
    worker_metric "curvine_worker_op_seconds_count{op=\"$1\"}"
}

@test "posix_fallocate sends the worker one request, not one for each page" {
    local writes=$(requests block_write) space=$(requests block_space)
    python3 -c 'import os; os.posix_fallocate(os.open("f", os.O_RDWR | os.O_CREAT), 0, 32 << 20)'
    [ "$(stat -c %s f)" = 33554432 ]
    [ "$(allocated_of f)" = 33554432 ]
    [ "$(requests block_write)" = "$writes" ]
    [ "$(requests block_space)" = $((space + 1)) ]
}

@test "cv fs truncate allocates only with --allocate" {
    local path=:/test-$BATS_TEST_NUMBER
    touch f g
    cv --dir "$CLUSTER" fs truncate --size 3MiB $path/f
    cv --dir "$CLUSTER" fs truncate --size 3MiB --allocate $path/g
    forget
    [ "$(stat -c %s f g | sort -u)" = 3145728 ]
    until_ok 5 takes f 0
    until_ok 5 takes g 3145728
    run -1 cv --dir "$CLUSTER" fs truncate --size 900TiB --allocate $path/g
    has "CV_NO_SPACE"
    [ "$(stat -c %s g)" = 3145728 ]
}

takes() {
    [ "$(allocated_of "$1")" = "$2" ]
}

@test "a file has a time of birth" {
    local before=$(date +%s)
    echo a >f
    touch -d @1000 f
    [ "$(stat -c %W f)" -ge "$before" ] || [ "$(uname -r | cut -d. -f1)" -lt 6 ]
    [ "$(stat -c %W f)" -le "$(date +%s)" ]
}

df_says() {
    df -B1 --output="$1" "$MNT" | tail -n 1 | tr -d ' '
}

used_between() {
    local n=$(df_says used)
    [ "$n" -ge "$1" ] && [ "$n" -le "$2" ]
}

both_agree() {
    cv --dir "$CLUSTER" fs df -o json | jq -ne "input[-1] | .free == $(df_says avail) and .only_here + 4096 >= $(df_says used)"
}

cached_at_least() {
    [ "$(cv --dir "$CLUSTER" fs df -o json | jq '.[-1].used')" -ge "$1" ]
}

@test "df and cv fs df say what can still be written" {
    # What other tests wrote goes with them.
    rm -rf "$MNT"/test-[0-9]*/*
    until_ok 20 used_between 0 10000000
    dd if=/dev/zero of=f bs=1MB count=100
    until_ok 20 used_between 100000000 110000000
    until_ok 20 both_agree # a heartbeat may come between the two questions
    # What is in a bucket, or a directory, too, makes room.
    mkdir "$BATS_TEST_TMPDIR/ufs"
    head -c 100000000 /dev/urandom >"$BATS_TEST_TMPDIR/ufs/g"
    cv --dir "$CLUSTER" mount "file://$BATS_TEST_TMPDIR/ufs" :/df-ufs
    cv --dir "$CLUSTER" load -r :/df-ufs
    until_ok 20 cached_at_least 200000000
    until_ok 20 used_between 100000000 110000000
    [ "$(allocated_of "$MNT/df-ufs/g")" -ge 100000000 ]
    [ "$(data_of "$MNT/df-ufs/g")" = 0-97656 ]
    cv --dir "$CLUSTER" umount --yes :/df-ufs
}
