#!/usr/bin/env bats
# A bucket has no hard links, so a link makes a copy. No change in place may reach only one of the names.
# run-bats: 15 s
load ../lib
load ../s3
load ../writeback

is_refused() { # COMMAND...
    run -1 "$@" <<<change
    has "Too many links"
}

cannot_change() { # FILE
    is_refused tee -a "$1"
    is_refused tee "$1"
    is_refused python3 -c 'import os, sys; os.truncate(sys.argv[1], 1)' "$1"
    cmp content "$1"
}

changes_need_the_last_name() { # OPTION... of the attachment
    s3_start data
    attach "$@"
    seq 3000 >content
    mkdir m/tree
    cp content m/tree/f
    cp -al m/tree m/second
    ln m/tree/f m/third
    for name in tree/f second/f third; do cannot_change m/$name; done
    is_refused c fs truncate --size 1 :/s/third
    [ "$(python3 -c 'import os; print(os.listxattr("m/third"))')" = "[]" ]

    # The copies know each other, whatever their names are. A name can be replaced.
    rm m/tree/f
    mv m/third m/moved
    cannot_change m/moved
    cannot_change m/second/f
    sed -i 1d m/second/f
    echo last >>m/moved

    # A commit by link. Its descriptor would write to the old name only.
    python3 - <<'END'
import errno, os
def fails(error, call, *arguments):
    try:
        call(*arguments)
    except OSError as e:
        assert e.errno == error, e
    else:
        raise AssertionError(f"{call} succeeded")
fd = os.open("m/commit.tmp", os.O_WRONLY | os.O_CREAT)
fails(errno.EEXIST, os.link, "m/commit.tmp", "m/moved")
os.write(fd, b"one\n")
os.link("m/commit.tmp", "m/commit")
os.unlink("m/commit.tmp")
fails(errno.EMLINK, os.write, fd, b"lost\n")
os.close(fd)
END
    echo two >>m/commit
    saved
    s3_get data moved | cmp - <(cat content && echo last)
    [ "$(s3_get data commit | xargs)" = "one two" ]
}

@test "in mode fs, a linked file can change in place only under its last name" { changes_need_the_last_name --mode fs; }
@test "with --rw, a linked file can change in place only under its last name" { changes_need_the_last_name --rw; }

@test "a link to a file that is being written fails, and the writer goes on" {
    s3_start data
    attach --mode fs
    mkdir m/backup
    echo one >m/train.log
    is_refused ln m/train.log m/latest.log
    exec 5>>m/train.log 6>m/data
    start log ln m/train.log m/backup/
    run -1 c fs ln :/s/data :/s/backup/data
    has "Text file busy"
    until_ok 30 grep -q "Text file busy" log.log
    echo two >&5
    echo data >&6
    exec 5>&- 6>&-
    ln m/train.log m/backup/
    c fs ln :/s/data :/s/backup/data
    [ "$(cat m/backup/{train.log,data} | xargs)" = "one two data" ]
}
