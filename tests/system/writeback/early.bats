#!/usr/bin/env bats
# A large file that grows sends parts before its close, and still arrives as one state or not at all.
# run-bats: 50 s, long
load ../lib
load ../s3
load ../distant

teardown() {
    exec 7>&-
    cluster_stop
    end_started
}

# One more part tests whether the bucket checks a CRC.
parts_sent() {
    [ "$(grep -c '^PUT .*partNumber=' far.log)" = $(($1 + 1)) ]
}

# Leaves m/file open in a process that writes what descriptor 7 gets.
open_file() { # OPTION...
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir m again
    CV_TEST_BOUNDS=writeback_early_bytes=5242880 attach --param part_size=5MiB --param fence=2s "$@"
    c mount :/s m 3>&-
    head -c 27M /dev/urandom >file
    mkfifo pipe
    dd if=pipe of=m/file bs=1M status=none 3>&- &
    writer=$!
    exec 7>pipe
}

# The bucket then has three parts.
begin() { # OPTION...
    far_start
    open_file "$@"
    head -c 16M file >&7
    until_ok 30 has_parts 3
    [ ! -e "$s3_data/data/file" ]
}

has_parts() {
    [ "$(find "$s3_data/data" -path '*/multipart/*' -type f -name '[0-9]' | wc -l)" = "$1" ]
}

finish() { # [KEY]
    tail -c +$(((16 << 20) + 1)) file >&7
    exec 7>&-
    wait "$writer"
    c sync flush :/s
    cmp file "$s3_data/data/${1:-file}" || { echo "wrong bytes" && false; }
    has_parts 0
    [ "$(grep -cE "^(POST .*uploadId=|PUT [0-9]+ /data/${1:-file}$)" far.log)" = 1 ] # each would make a version
}

worker_is_back() {
    cluster_start 7>&- && worker_count fill_gets
}

overwrite() { # OFFSET
    for f in file m/file; do echo header | dd of=$f bs=1 seek="$1" conv=notrunc status=none; done
}

@test "each part travels once, and other files do not wait for the close" {
    begin --mode fs
    echo small >m/small
    until_ok 20 test -e "$s3_data/data/small"
    c sync flush :/s
    finish
    parts_sent 6
}

# The second part waits, so the first attempt cannot end.
sends_all_in_one_attempt() { # OPTION...
    far_start --gate 'partNumber=2&' shut
    open_file "$@"
    touch shut
    head -c 11M file >&7
    until_ok 30 has_parts 1
    dd if=file bs=1M skip=11 count=5 status=none >&7
    until_ok 30 has_parts 2
    count_anew
    tail -c 11M file >&7
    exec 7>&-
    until_ok 30 has_parts 5
}

arrives() {
    rm shut
    wait "$writer"
    c sync flush :/s
    cmp file "$s3_data/data/file" || { echo "wrong bytes" && false; }
}

@test "an attempt follows the file to its short last part, and costs no further request" {
    sends_all_in_one_attempt --mode fs
    arrives
    parts_sent 6
    at_most 0 GET
    at_most 2 HEAD # before and after the completion
}

@test "with --rw, an attempt follows the file to its short last part, too" {
    sends_all_in_one_attempt --rw
    arrives
    parts_sent 6
    at_most 0 GET
}

@test "one attempt follows an open file that is only appended to, beyond the limit of a first attempt" {
    far_start --gate 'partNumber=2&' shut
    open_file --mode fs
    touch shut
    cat file >&7
    until_ok 30 has_parts 4
    exec 7>&-
    arrives
    parts_sent 6
}

@test "a short last part travels again if the file grows after its close" {
    sends_all_in_one_attempt --mode fs
    wait "$writer"
    echo more | tee -a file >>m/file
    overwrite 6000000
    arrives
    parts_sent 8
}

# A second read would find the damage, and fail or send it.
reads_once() { # OPTION...
    begin "$@"
    echo damage | dd of="$(find c/worker/files -type f -size +14M | grep .)" bs=1 seek=6000000 conv=notrunc status=none
    finish
    parts_sent 6
}

@test "the parts of a file that was only appended to are read once" {
    reads_once --mode fs
}

@test "with --rw, the parts of a file that was only appended to are read once, too" {
    reads_once --rw
}

# The writer does not close its file in between.
changes_uploaded_part() { # PYTHON
    far_start
    open_file --mode fs
    python3 - "$1" "$s3_data/data" <<'END'
import ctypes, glob, os, sys, time
data, files = open("file", "rb").read(), [os.open(name, os.O_RDWR | os.O_CREAT, 0o644) for name in ("m/changed", "wanted")]
for fd in files:
    os.write(fd, data[:16 << 20])
deadline = time.monotonic() + 30
while len(glob.glob(sys.argv[2] + "/.sgwtmp/multipart/*/*/[0-9]")) < 3:
    assert time.monotonic() < deadline
    time.sleep(0.05)
for fd in files:
    exec(sys.argv[1])
    os.pwrite(fd, data[16 << 20:], 16 << 20)
    os.close(fd)
END
    c sync flush :/s
    cmp wanted "$s3_data/data/changed"
}

@test "a part that its writer overwrites travels again" {
    changes_uploaded_part 'os.pwrite(fd, b"header", 6000000)'
    parts_sent 7
}

@test "a part in which its writer punches a hole travels again" {
    changes_uploaded_part 'assert not ctypes.CDLL(None).fallocate64(fd, 3, ctypes.c_int64(6 << 20), ctypes.c_int64(4096))'
}

@test "a part that its writer truncates and appends again travels again" {
    changes_uploaded_part 'os.ftruncate(fd, 14 << 20); os.pwrite(fd, data[:2 << 20], 14 << 20)'
}

@test "a part travels again if another host overwrites it, which has opened the file while it was empty" {
    far_start
    open_file --mode fs
    c mount :/s again 3>&- 7>&-
    python3 - "$s3_data/data" <<'END'
import glob, os, sys, time
data, first = bytearray(open("file", "rb").read()), os.open("m/shared", os.O_WRONLY | os.O_CREAT, 0o644)
second = os.open("again/shared", os.O_WRONLY)
os.write(first, data[:16 << 20])
deadline = time.monotonic() + 30
while len(glob.glob(sys.argv[1] + "/.sgwtmp/multipart/*/*/[0-9]")) < 3:
    assert time.monotonic() < deadline
    time.sleep(0.05)
data[:6] = b"header"
os.write(second, data[:6])
os.close(second)
os.write(first, data[16 << 20:])
os.close(first)
open("wanted", "wb").write(data)
END
    c sync flush :/s
    cmp wanted "$s3_data/data/shared"
}

@test "an upload that the bucket has lost between two attempts begins again" {
    begin --mode fs
    rm -r "$s3_data"/data/.sgwtmp/multipart/*
    truncate -s $(((25 << 20) + 100)) file # the server hangs up on a long part, and the relay then loses its response
    finish
}

@test "attributes that are set meanwhile arrive with the only version of the object" {
    begin --mode fs
    until_ok 20 eval '[ "$(stat -c %s m/file)" = $((16 << 20)) ]'
    chmod 600 m/file
    touch -d 2020-02-02 m/file
    truncate -s 16M file
    finish
    c mount s3://data :/again "${s3_params[@]}" --param attributes=metadata
    c mount :/again again 3>&-
    [ "$(stat -c '%a %Y' again/file)" = "$(stat -c '%a %Y' m/file)" ]
}

@test "with --rw, the close sends only the rest" {
    begin --rw
    finish
    parts_sent 6
}

@test "a part that was overwritten travels again, also after kill -9 of the worker" {
    begin --mode fs
    overwrite 6000000
    sync m/file
    end_process "$(cv local status --dir c --json | jq -r '.[] | select(.daemon == "cv-worker") | .pid')"
    until_ok 30 worker_is_back
    finish
    [ "$(grep -c '^PUT .*partNumber=1&' far.log) $(grep -c '^PUT .*partNumber=2&' far.log)" = "2 2" ] # with the test of the CRC
}

@test "a renamed file leaves nothing under its old name" {
    begin --mode fs
    mv m/file m/other
    finish other
    [ ! -e "$s3_data/data/file" ]
}

@test "the parts of a removed file are deleted" {
    begin --mode fs
    rm m/file
    until_ok 20 has_parts 0
    [ ! -e "$s3_data/data/file" ]
}

@test "an object that another program puts meanwhile stays" {
    begin --mode fs
    echo theirs | s3_put data file -
    exec 7>&-
    wait "$writer"
    run ! c sync flush :/s
    [ "$(cat "$s3_data/data/file")" = theirs ]
    until_ok 20 has_parts 0
}

@test "the file arrives if another program deletes its old object meanwhile" {
    far_start
    echo old | s3_put data file -
    open_file --mode fs
    head -c 16M file >&7
    until_ok 30 has_parts 3
    s3_delete data file
    finish
    parts_sent 6
}

# With the default bounds, in a directory that the mount has just made.
# In S3, a DELETE between the start and the end of a multipart upload overrules that upload.
begins_after_deletion() { # KEY COMMAND...
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    far_start
    echo old | s3_put data "$1" -
    mkdir m
    CV_TEST_BOUNDS=writeback_early_bytes=5242880 attach --mode fs --param part_size=5MiB
    c mount :/s m 3>&-
    head -c 16M /dev/urandom >file
    "${@:2}"
    exec 7>"m/$1"
    cat file >&7
    until_ok 30 has_parts 3
    until_ok 30 grep -q "^DELETE .* /data/$1$" far.log
    [ "$(grep -oE "^(DELETE .* /data/$1$|POST .*uploads)" far.log | cut -d ' ' -f 1 | xargs)" = "DELETE POST" ]
    exec 7>&-
    c sync flush :/s
    cmp file "$s3_data/data/$1"
    parts_sent 4
}

@test "the upload begins after the deletion of a removed file of its name" {
    begins_after_deletion file rm m/file
}

@test "the upload begins after a renamed directory has left its key" {
    begins_after_deletion last/file eval 'mv m/last m/older; mkdir m/last'
}

@test "the first whole part begins the upload" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    far_start
    attach --mode fs
    mkdir m
    c mount s3://data/rw :/rw "${s3_params[@]}" --rw
    c mount :/ m 3>&-
    head -c 17M /dev/urandom >file
    mkfifo pipe
    for path in s rw; do
        mkdir m/$path/step
        dd if=pipe of=m/$path/step/file bs=1M status=none 3>&- &
        writer=$!
        exec 7>pipe
        cat file >&7
        until_ok 30 has_parts 1
        exec 7>&-
        wait "$writer"
        c sync flush :/$path
    done
    cmp file "$s3_data/data/step/file"
    cmp file "$s3_data/data/rw/step/file"
    parts_sent 5 # each attachment tests the CRC
}

# Writes the first part last. The small file shows that the workers have looked at the large one.
fills_in_any_order() { # CALL
    python3 - "$1" "$s3_data/data" <<'END'
import os, sys, time
data, fd = open("file", "rb").read(), os.open("m/download", os.O_RDWR | os.O_CREAT, 0o644)
os.posix_fallocate(fd, 0, len(data)) if sys.argv[1] == "fallocate" else os.ftruncate(fd, len(data))
os.pwrite(fd, data[10 << 20:], 10 << 20)
os.fsync(fd)
other = os.open("m/other", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
os.write(other, data[:5 << 20])
deadline = time.monotonic() + 30
while not any("/other?" in line and "partNumber" in line for line in open("far.log")):
    assert time.monotonic() < deadline
    time.sleep(0.05)
os.pwrite(fd, data[:10 << 20], 0)
os.close(fd)
END
    c sync flush :/s
    cmp file "$s3_data/data/download"
    [ "$(grep -c '^PUT .*/download?.*partNumber=' far.log)" = 6 ]
}

@test "space that fallocate has reserved is not uploaded before it is written" {
    far_start
    open_file --mode fs
    fills_in_any_order fallocate
}

@test "a hole is not uploaded before it is written" {
    far_start
    open_file --rw
    fills_in_any_order ftruncate
}

@test "cp -p sends each part once" {
    begin --mode fs
    mkfifo source
    cp -p source m/copy 3>&- 7>&- &
    local copier=$!
    {
        cat file
        until_ok 20 eval '[ "$(c --json fs stat :/s/copy | jq "..|.size? // empty")" = $((27 << 20)) ]'
        echo later >m/later
        until_ok 20 test -e "$s3_data/data/later"
    } >source
    wait "$copier"
    c sync flush :/s
    cmp file "$s3_data/data/copy"
    [ "$(grep -c '^PUT .*/copy?.*partNumber=' far.log)" = 6 ]
}
