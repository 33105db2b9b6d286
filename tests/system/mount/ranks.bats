#!/usr/bin/env bats
# Races give what they give on a local disk. tests/stress/ranks.bats has the whole table.
# run-bats: 25 s
load ../lib
load ../own-cluster
load ../ranks

@test "everyday idioms in scratch space, on 2 mounts" {
    ranks_up scratch
    ranks_on 2 1
}

@test "removals and replacements in mode fs, on 4 mounts" {
    ranks_up fs
    ONLY=rm_rf,rmtree_and_makedirs,write_rename_read,replace_symlink,cp_r ranks_on 4 2
}

@test "removals and replacements with --rw, on 2 mounts" {
    ranks_up rw
    ONLY=rm_rf,work_in_shared_directory,write_rename_read,replace_symlink ranks_on 2 1
}

# Prints the result of each call in the directory $1, after it has been removed and made again as $2.
calls_in_removed_directory() {
    python3 - "$@" <<'END'
import errno, os, shutil, sys
path, other = sys.argv[1:]
os.mkdir(path, 0o750)
os.mkfifo(f"{path}/pipe")
open(f"{path}.file", "w").close()
directory, pipe = os.open(path, os.O_RDONLY), os.open(f"{path}/pipe", os.O_RDWR)
os.chdir(path)
shutil.rmtree(other)
os.mkdir(other)
open(f"{other}/new", "w").close()
for call in """os.fstat(directory).st_nlink; oct(os.stat(".").st_mode); oct(os.fstat(pipe).st_mode); os.listdir(directory); os.listdir()
        os.stat("new"); open("new", "w"); os.mkdir("d"); os.symlink("x", "l"); os.mkfifo("p"); os.unlink("pipe"); os.rmdir("d")
        os.link(f"{path}.file", "f"); os.rename(f"{path}.file", "f"); os.fchmod(directory, 0o700); oct(os.stat(".").st_mode)
        os.utime(directory); os.fsync(directory); os.getxattr(directory, "user.a"); os.access(".", os.W_OK); os.listdir(path)
        """.strip().replace("\n", ";").split(";"):
    try:
        print(call.strip(), eval(call.strip()))
    except OSError as error:
        print(call.strip(), errno.errorcode[error.errno])
END
}

@test "calls in a directory that another host has removed give what they give on a local disk" {
    up
    host a
    host b
    calls_in_removed_directory "$PWD/d" "$PWD/d" >local
    calls_in_removed_directory "$CLUSTER/a/d" "$CLUSTER/b/d" >mounted
    diff local mounted
}

@test "a path leads to the directory that another host has made anew" {
    local n
    long_leases
    up
    host a -s fuse.entry_timeout_ms=60s -s fuse.attr_timeout_ms=60s
    host b
    for n in 1 2 3; do
        rm -rf "$CLUSTER/b/d"
        mkdir -p "$CLUSTER/b/d/sub" "store$n/sub"
        touch "$CLUSTER/b/d/sub/$n" "store$n/sub/$n"
        stat "$CLUSTER/a/d/sub/$n"
        [ "$(ls "$CLUSTER/a/d/sub")" = "$n" ]
    done
    host d
    for n in 1 2 3; do
        [ "$n" = 1 ] || c umount :/attached
        c mount "file://$PWD/store$n" :/attached
        stat "$CLUSTER/d/attached/sub/$n"
        [ "$(ls "$CLUSTER/d/attached/sub")" = "$n" ]
    done
}
