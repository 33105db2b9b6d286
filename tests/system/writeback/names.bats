#!/usr/bin/env bats
# run-bats: 45 s, long
# Where names and times cross write-back, listings and the trash. tests/stress/model.bats looks for more of this kind.
load ../lib
load ../s3
load ../writeback

attach_directory() { # OPTION...
    up
    mkdir -p store
    c mount "file://$PWD/store" :/s "$@"
    c mount :/s m
}

store_is() {
    [ "$(find store -mindepth 1 -printf '%P:%y\n' | LC_ALL=C sort | xargs)" = "$1" ]
}

@test "a directory returns from the trash on the mount that still holds the removed one" {
    up
    c mount --mode scratch :/s
    c mount :/s m
    mkdir m/d
    echo 1 >m/d/f
    exec 5<m/d/f
    rm -r m/d
    c trash restore :/s/d
    [ "$(cat m/d/f)" = 1 ]
    rm m/d/f
    exec 6<m/d
    mkdir m/e
    mv -T m/e m/d
    c trash restore :/s/d --to :/s/back
    exec 5<&-
    touch m/back/new
    [ "$(cd m/back && echo *)" = "f new" ]
    exec 6<&-
}

@test "a tree that the master removes leaves the store, the quota and the mount, and returns from the trash" {
    attach_directory --mode fs
    c trash keep :/s 24h
    c quota set :/s
    mkdir -p m/tree/{a,b/c}
    touch m/tree/a/{1..600}
    seq 50000 >m/tree/b/c/data
    saved
    mkdir -p store/tree/b/unlisted
    c refresh :/s
    mkdir m/tree/own
    echo unsaved >m/tree/own/f
    c fs rm -r :/s/tree
    [ ! -e m/tree ]
    [ "$(CLUSTER=c master_metric 'curvine_master_op_seconds_count{op="remove_below"}')" -ge 2 ]
    [ "$(c quota get :/s --json | jq .files_used)" = 0 ]
    saved
    [ ! -e store/tree ]
    c trash restore :/s/tree
    saved
    cmp store/tree/b/c/data <(seq 50000)
    [ "$(cat m/tree/own/f)" = unsaved ]
    c fsck
}

@test "a file becomes a directory and the reverse, in a store that cannot have both" {
    attach_directory --mode fs
    seq 50000 >data
    mkdir m/out m/left m/right
    for name in in out/f left/f right/f; do cp data m/$name; done
    saved
    c sync pause
    mv m/in m/t; mkdir m/in; mv m/t m/in/f
    mv m/out/f m/t; rmdir m/out; mv m/t m/out
    mv m/left/f m/l; mv m/right/f m/r; rmdir m/left m/right; mv m/l m/right; mv m/r m/left
    c sync resume
    saved
    store_is "in/f:f in:d left:f out:f right:f"
    for name in in/f out left right; do cmp data store/$name; done
    until_ok 10 sql_is "select count(*) > 0, sum(not done and step != 'delete') from history" "1|0"
}

# The removals wait for the upload, and the store refuses that until some of them are done.
replace_a_directory_after_many_removals() {
    mkdir m/many
    touch m/many/{1..200}
    saved
    mkdir -p m/out/deep
    touch m/out/{f,deep/f}
    saved
    c sync pause
    rm -r m/many m/out
    echo new >m/out
    c sync resume
    until_ok 20 count_is pending 0
}

@test "a file takes a directory's name in a long queue of removals" {
    attach_directory --mode fs
    c trash keep :/s 0
    replace_a_directory_after_many_removals
    store_is out:f
}

@test "a file takes a directory's name after many removals, in a bucket that cannot have both" {
    s3_start data
    attach --mode fs --param fence=1s
    replace_a_directory_after_many_removals
    keys_are out
}

@test "a removed file that is still open does not keep its directory in the store" {
    mkdir -p store/d
    seq 50000 | tee data >store/d/f
    attach_directory --mode fs
    c trash keep :/s 0
    exec 5<m/d/f
    rm m/d/f
    saved
    rmdir m/d
    saved
    [ ! -e store/d ]
    cmp data - <&5
    exec 5<&-
    until_ok 20 store_is ""
}

@test "a file that was moved out and is still being written does not keep its old directory in the store" {
    mkdir -p store/d
    seq 50000 >store/d/f
    attach_directory --mode fs
    exec 5>>m/d/f
    echo more >&5
    mv m/d/f m/f
    rmdir m/d
    c --timeout 30s sync flush
    [ ! -e store/d ]
    exec 5>&-
    until_ok 20 store_is f:f
    [ "$(tail -n 2 store/f | xargs)" = "50000 more" ]
}

has_object() { # KEY CONTENT
    [ "$(s3_get data "$1")" = "$2" ]
}

@test "a removed file that is still open does not keep a file from taking its directory's name in a bucket" {
    s3_start data
    s3_put data d/ /dev/null
    for key in d/f unmarked/f; do seq 50000 | s3_put data $key -; done
    attach --mode fs --param fence=1s
    exec 5<m/d/f 6<m/unmarked/f
    rm -r m/d m/unmarked
    saved
    echo new >m/d
    until_ok 20 has_object d new
    cmp <(seq 50000) - <&5
    cmp <(seq 50000) - <&6
    exec 5<&- 6<&-
}

@test "flush does not wait for an object that an open file is going to replace" {
    mkdir store
    echo old >store/f
    attach_directory --mode fs
    exec 5> >(exec tee m/new >/dev/null 3>&-) # "echo >&5" into the file itself would close a descriptor, and so finish it
    echo new >&5
    until_ok 20 test -s m/new
    mv m/new m/f
    c --timeout 30s sync flush
    [ "$(cat store/f)" = old ]
    exec 5>&-
    until_ok 20 grep -q new store/f
}

@test "a listing does not undo touch" {
    s3_start data
    echo text | "$CV_ROOT/tests/s3/s3-client" --mtime 1000000000 put data f -
    attach --rw
    [ "$(stat -c %Y m/f)" = 1000000000 ]
    touch -d @1500000000 m/f
    saved
    c sync :/s
    [ "$(stat --cached=never -c %Y m/f)" = 1500000000 ]
}

@test "a file with capabilities can be written, and loses them" {
    needs_root "to set capabilities"
    up
    c mount :/ m --allow-other
    python3 - <<'END'
import os, struct
os.chdir("m")
for name in "owned", "held":
    open(name, "w").close()
    os.setxattr(name, "security.capability", struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0))
os.chmod("owned", 0o666)
held = os.open("held", os.O_WRONLY)
os.setgid(1000)
os.setuid(1000)
os.write(held, b"new")
os.write(os.open("owned", os.O_WRONLY), b"new")
assert os.listxattr("owned") == os.listxattr("held") == []
END
}

@test "a directory that loses its last name gets a marker, and one that has a marker keeps it" {
    s3_start data
    for key in removed/f moved/f marked/f; do echo 1 | s3_put data $key -; done
    s3_put data marked/ /dev/null
    attach --rw
    rm m/removed/f m/marked/f
    mv m/moved/f m/f
    saved
    c diff :/s
    [ "$(remote lsf b:data | xargs)" = "f marked/ moved/ removed/" ]
    [ "$(awk '$8 == "s3_PutObject" && $9 ~ /marked\/?$/' s3.access | wc -l)" = 1 ]
}

time_is_not() { # PATH TIME
    [ "$(stat -c %y "$1")" != "$2" ]
}

@test "a directory's time changes when the store has other names in it, and only then" {
    mkdir -p store/d
    touch store/d/one
    attach_directory --param max_staleness=1s
    before=$(stat -c %y m/d)
    ls m/d
    c sync :/s
    run ! time_is_not m/d "$before"
    touch store/d/two
    until_ok 20 time_is_not m/d "$before"
    before=$(stat -c %y m/d)
    rm store/d/one
    until_ok 20 time_is_not m/d "$before"
}

waits_are() {
    [ "$(c sync status --files --json | jq -r '.[] | select(.waits_for) | "\(.path) \(.waits_for)"' | xargs)" = "$1" ]
}

@test "markers wait for an older file that cannot be written, and the status says so" {
    attach_directory --mode fs --param markers='DONE,*.ready,d/*.commit'
    ls m
    echo theirs >store/part
    echo ours >m/part
    touch m/plain m/a.ready
    mkdir m/d
    touch m/d/_SUCCESS
    until_ok 20 waits_are ":/s/a.ready :/s/part"
    until_ok 20 store_is "d/_SUCCESS:f d:d part:f plain:f"
    run c sync status
    has ":/s/a.ready waits for :/s/part"
    touch m/d/1.commit
    until_ok 20 eval 'c sync status 2>&1 | grep ":/s/d/1.commit waits for"'
    until_ok 20 count_is blocked 1
    c sync retry --overwrite :/s/part
    until_ok 30 store_is "a.ready:f d/1.commit:f d/_SUCCESS:f d:d part:f plain:f"
    for bad in /DONE d/ a//b a/b/c/d; do
        run -2 c mount update :/s --param markers=$bad
        has "two directories at most"
    done
}

changes() { # COMMAND
    c "$1" :/s --json | jq -r '.[] | "\(.change) \(.path)"' | LC_ALL=C sort | paste -sd ,
}

@test "in mode fs, diff shows and sync fetches what others changed, and neither touches our unsaved changes" {
    mkdir -p store/d store/gone
    for name in replaced deleted both removed renamed d/f gone/f; do echo old >store/$name; done
    attach_directory --mode fs
    ls -R m
    c sync pause
    echo ours >m/both
    echo ours >m/made
    rm m/removed
    mv m/renamed m/d/f
    for name in replaced both d/added; do echo theirs >store/$name; done
    rm -r store/deleted store/gone
    expected="changed :/s/replaced,changed here, too: kept :/s/both,deleted :/s/deleted,deleted :/s/gone/f,new :/s/d/added"
    run -1 c diff :/s
    [ "$(changes diff)" = "$expected" ]
    [ ! -e m/d/added ]
    c sync :/s
    c sync :/s # while something is unsaved, only an empty directory goes
    [ "$(cat m/replaced m/d/added m/both m/made m/d/f | xargs)" = "theirs theirs ours ours old" ]
    [ "$(cd m && echo *)" = "both d made replaced" ]
    c sync resume
    until_ok 20 count_is blocked 1
    c sync retry --overwrite :/s/both
    saved
    rm -r store/d
    c sync :/s
    [ "$(cd m && echo *)" = "both made replaced" ]
    c diff :/s
}

# The hard link stands for a store that ignores case.
@test "a rename to a name that is the same file in the store deletes nothing" {
    mkdir store
    seq 50000 | tee data >store/readme
    attach_directory --mode fs
    ls m
    ln store/readme store/README
    mv m/readme m/README
    until_ok 20 eval 'c sync errors | grep "both names are one file"'
    store_is "README:f readme:f"
    c sync retry --overwrite :/s/README
    until_ok 20 count_is pending 0
    store_is "README:f"
    cmp data store/README
}
