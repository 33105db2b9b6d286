#!/usr/bin/env bats
# Another program deletes or replaces an object that Curvine has listed, and that a change still needs.
# run-bats: 35 s
load ../lib
load ../s3
load ../writeback

attach_with() { # KEY...
    s3_start data
    seq 20000 >content
    for key; do s3_put data "$key" content; done
    attach --mode fs
    ls -R m
}

errors_are() { # PATH...: exactly these files are blocked, each because its object is gone
    [ "$(c sync errors --json | jq -r '.[] | select(.reason | test("held this file")) | .path' | sort | xargs)" = "$*" ] &&
        count_is blocked $#
}

waits_for() { # PATH OTHER
    c sync status --files --json | jq -e --arg path "$1" --arg other "$2" 'any(.path == $path and .waits_for == $other)'
}

@test "a file whose object is gone delays only the deletions near it" {
    attach_with run/tmp/{deleted,replaced,whole} run/old/shard set/{renamed,private} job/{1,2}
    for key in run/tmp/deleted set/renamed set/private; do s3_delete data $key; done
    echo theirs | s3_put data run/tmp/replaced -
    mv m/run/tmp m/run/new
    mv m/set/renamed m/set/other
    chmod 600 m/set/private
    rm -r m/run/old m/job/1
    until_ok 20 test ! -e "$s3_data/data/job/1"
    errors_are :/s/run/new/{deleted,replaced} :/s/set/{other,private}
    run -3 c sync errors
    has CV_SYNC_CONFLICT
    has "write it again or remove it"
    lacks "rename"

    # The old checkpoint is the only whole one, so it stays until the user decides.
    rm m/run/new/replaced m/set/{other,private}
    until_ok 20 errors_are :/s/run/new/deleted
    until_ok 20 waits_for :/s/run/old/shard :/s/run/new/deleted
    s3_get data run/old/shard | cmp - content
    rm m/run/new/deleted
    saved
    keys_are "job/2 run/new/whole run/tmp/replaced"
    [ "$(s3_get data run/tmp/replaced)" = theirs ]
}

@test "a file with unsaved data, or with another program's object at its new key, still delays all deletions" {
    attach_with a/{changed,moved} job/{1,2}
    c sync pause
    truncate -s 50000 m/a/changed
    mv m/a/moved m/a/taken
    rm m/job/1
    s3_delete data a/changed
    echo theirs | s3_put data a/taken -
    c sync resume
    until_ok 20 count_is blocked 2
    mv m/a/taken m/a/free
    until_ok 20 errors_are :/s/a/changed
    until_ok 20 waits_for :/s/job/1 :/s/a/changed
    echo theirs | s3_put data a/taken-too -
    mv m/a/free m/a/taken-too
    rm m/a/changed m/job/2
    until_ok 20 eval 'c sync errors | grep taken-too'
    until_ok 20 waits_for :/s/job/2 :/s/a/taken-too
}

@test "--overwrite saves a cached file whose object is gone, and reports the others again" {
    attach_with d/{cached,cold} private
    c fs cat :/s/d/cached | cmp - content
    for key in d/cached d/cold private; do s3_delete data $key; done
    mv m/d m/e
    chmod 600 m/private
    until_ok 20 count_is blocked 3
    c sync retry --overwrite :/s
    until_ok 20 count_is blocked 2
    until_ok 20 errors_are :/s/e/cold :/s/private
    s3_get data e/cached | cmp - content
    echo again >m/e/cold
    rm m/private
    saved
    keys_are "e/cached e/cold"
}

overwrite_fails_in_a_directory() { # OPTION...
    up
    mkdir store
    seq 20000 >store/f
    c mount "file://$PWD/store" :/s "$@"
    c mount :/s m
    ls -l m
    c sync pause
    chmod 600 m/f
    rm store/f
    c sync resume
    until_ok 20 errors_are :/s/f
    c sync retry --overwrite :/s/f
    until_ok 20 errors_are :/s/f
    rm m/f
    saved
}

@test "if the store is a directory, --overwrite reports a file whose object is gone again" {
    overwrite_fails_in_a_directory --mode fs
}

@test "with --rw, --overwrite reports a file whose object is gone again" {
    overwrite_fails_in_a_directory --rw
}

@test "with last-wins, the upload of a partly changed file whose object is gone does not wait for itself" {
    up
    set_master block_bytes 2MiB
    s3_start data
    head -c 5M /dev/urandom | s3_put data f -
    attach --mode fs --conflict last-wins
    ls -l m
    c sync pause
    echo changed | dd of=m/f conv=notrunc,fsync
    s3_delete data f
    c sync resume
    until_ok 30 errors_are :/s/f
    [ "$(count_lines '404 .* GET \| /data/f ' s3.log)" -le 30 ] # a waiting read asks twice a second for a minute
    rm m/f
    saved
    keys_are ""
}

@test "with --rw and last-wins, close reports at once that the object of a partly cached file was replaced" {
    up
    set_master block_bytes 2MiB
    s3_start data
    head -c 5M /dev/urandom | s3_put data f -
    attach --rw --conflict last-wins
    run -1 python3 -c 'import os, subprocess, sys
f = os.open("m/f", os.O_WRONLY)
os.write(f, b"ours"); os.fsync(f)
subprocess.run([sys.argv[1], "put", "data", "f", "-"], input=b"theirs", check=True)
os.close(f)' "$CV_ROOT/tests/s3/s3-client"
    has "Stale file handle"
    errors_are :/s/f
    [ "$(s3_get data f)" = theirs ]
}

@test "with --rw, the rename of a directory moves the objects that the bucket has now" {
    s3_start data
    for key in d/{,below/}{deleted,replaced}; do echo first | s3_put data "$key" -; done
    attach --rw --param max_staleness=1h
    ls -lR m
    for key in d/{,below/}deleted; do s3_delete data "$key"; done
    for key in d/{,below/}{new,replaced}; do echo theirs | s3_put data "$key" -; done
    mv m/d m/e
    keys_are "e/below/new e/below/replaced e/new e/replaced"
    [ "$(cat m/e/{,below/}* 2>/dev/null | xargs)" = "theirs theirs theirs theirs" ]
    c fsck
}
