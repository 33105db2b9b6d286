#!/usr/bin/env bats
# A name or a size that the store cannot hold is refused by the call that makes it.
# run-bats: 10 s
load ../lib
load ../s3
load ../writeback

# The attachment's prefix "pre/" leaves 1,020 bytes for a key.
refuses_keys() { # OPTION...
    s3_start data
    up
    c mount s3://data/pre :/s "${s3_params[@]}" "$@"
    c mount :/s m
    c sync pause
    [[ $* == *fs* ]] || c sync resume
    python3 - <<'END'
import errno, os
def refused(error, call, *arguments):
    try:
        call(*arguments)
    except OSError as e:
        assert e.errno == error, (call, arguments, e)
    else:
        raise AssertionError((call, arguments))
def create(path):
    open(path, "w").close()
def refuses_name(error, path):
    for call in create, os.mkdir, os.mknod:
        refused(error, call, path)
    for call in os.symlink, os.rename, os.link:
        refused(error, call, "file", path)
    assert not os.path.lexists(path)

os.chdir("m")
create("file")
refuses_name(errno.EILSEQ, b"caf\xe9")
create("café:\t")
os.mkfifo(b"pipe\xe9")  # it stays in the cluster

# Each of these trees is new, so in mode fs the mount may acknowledge its changes by itself.
def deep(top):
    path = "/".join([top] + 4 * ["d" * 200])
    os.makedirs(path)
    return path + "/", 1020 - len(path) - 1
path, space = deep("a")
refuses_name(errno.EILSEQ, path.encode() + b"\xff")
path, space = deep("b")
refuses_name(errno.ENAMETOOLONG, path + "f" * (space + 1))
refused(errno.ENAMETOOLONG, os.mkdir, path + "f" * space)  # its key ends with a slash
path, space = deep("c")
create(path + "f" * (space - 1))
refused(errno.ENAMETOOLONG, os.rename, "c/" + "d" * 200, "c/" + "d" * 202)
refused(errno.ENAMETOOLONG, os.rename, "c", "ccc")
refused(errno.ENAMETOOLONG, os.rename, "c", "b/c")
os.rename("c", "cc")
END
    echo x >x
    run -1 c fs put x :/s/$'\xff'
    has EILSEQ
    c sync resume
    saved
    [ "$(cd "$s3_data/data" && find pre/cc -type f | wc -c)" = 1025 ]
}

@test "in mode fs, a name that the store cannot hold is refused" {
    refuses_keys --mode fs
}

@test "with --rw, a name that the store cannot hold is refused" {
    refuses_keys --rw
}

refuses_sizes() { # OPTION...
    s3_start data
    attach "$@"
    mkdir m/own
    for dir in m/own m; do
        python3 - "$dir" <<'END'
import errno, os, sys
limit = 5 << 40
def refused(call, *arguments):
    try:
        call(*arguments)
    except OSError as e:
        assert e.errno == errno.EFBIG, (call, e)
    else:
        raise AssertionError(call)
def create(name):
    return os.open(f"{sys.argv[1]}/{name}", os.O_WRONLY | os.O_CREAT)
written, sized = create("written"), create("sized")
os.write(written, b"start")
refused(os.pwrite, written, b"xx", limit - 1)
refused(os.posix_fallocate, sized, limit, 1)
refused(os.ftruncate, sized, limit + 1)
assert (os.fstat(written).st_size, os.fstat(sized).st_size) == (5, 0)
os.ftruncate(sized, limit)
os.pwrite(sized, b"x", limit - 1)
os.ftruncate(sized, 0)
END
    done
    until_ok 60 count_is blocked 2
    until_ok 60 keys_are "own/sized sized" # nobody gets the start of a file whose write has failed
    echo whole | tee m/written m/own/written
    saved
    keys_are "own/sized own/written sized written"
}

@test "in mode fs, a file cannot grow beyond the largest object" {
    refuses_sizes --mode fs
}

@test "with --rw, a file cannot grow beyond the largest object" {
    refuses_sizes --rw
}

@test "a directory as the store takes any bytes" {
    up
    mkdir store
    c mount --rw "file://$PWD/store" :/s
    c mount :/s m
    echo x >m/$'caf\xe9:\n'
    [ -s store/$'caf\xe9:\n' ]
}

# The leader does not know the names below "set" when it renames that directory.
@test "a file that is blocked for its key holds up no deletion but that of its old object" {
    s3_start data
    long=$(printf '%0250d/%0250d/%0250d/%0250d' 1 2 3 4)
    for key in "set/$long" old; do echo x | s3_put data "$key" -; done
    attach --mode fs
    mv m/set m/a-much-longer-name-than-the-key-allows
    until_ok 30 count_is blocked 1
    rm m/old
    until_ok 30 test ! -e "$s3_data/data/old"
    run -3 c sync errors
    has "too long for a key"
    [ -s "$s3_data/data/set/$long" ]
    mv m/a-much-longer-name-than-the-key-allows m/new
    until_ok 60 count_is pending 0
    keys_are "new/$long"
}
