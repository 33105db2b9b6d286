"""Calls that make, move and remove names."""
import os
import socket
import stat
import time

from kit import ADA, BOB, STAFF, call, case, fails, make, mode_of, read, root_case, same, user

NOREPLACE, EXCHANGE, WHITEOUT, AT_FDCWD = 1, 2, 4, -100
MAKERS = (make, os.mkdir, os.mkfifo, lambda p: os.symlink("x", p), lambda p: os.link("file", p))
USERS = (os.stat, os.lstat, os.unlink, os.rmdir, os.readlink, os.listdir, os.utime, os.listxattr, os.statvfs, read,
         lambda p: os.chmod(p, 0), lambda p: os.chown(p, -1, -1), lambda p: os.truncate(p, 0), lambda p: os.rename(p, "new"),
         lambda p: os.link(p, "new"))


def rename2(old, new, flags):
    call("renameat2", AT_FDCWD, old, AT_FDCWD, new, flags)


@case
def every_call_refuses_a_bad_path():
    make("file")
    os.symlink("loop", "loop")
    for function in (*MAKERS, *USERS, lambda p: os.rename("file", p)):
        for error, path in (("ENOENT", "none/x"), ("ENOENT", ""), ("ENOTDIR", "file/x"), ("ELOOP", "loop/x"),
                            ("ENAMETOOLONG", "n" * 256), ("ENAMETOOLONG", "./" * 2048)):
            fails(error, function, path)
    for function in USERS:
        fails("ENOENT", function, "none")
    for function in MAKERS:
        for path in ("file", "loop", "."):
            fails("EEXIST", function, path)


@root_case
def every_call_needs_its_rights_on_the_directory():
    make("file", owner=ADA)
    for name, mode in (("closed", 0o666), ("fixed", 0o555), ("blind", 0o333)):
        os.mkdir(name, mode)
        make(f"{name}/f", owner=ADA)
    os.mkdir("fixed/d")
    with user(ADA):
        for function in MAKERS + USERS:
            fails("EACCES", function, "closed/f")
        for function in MAKERS:
            fails("EACCES", function, "fixed/new")
            fails("EEXIST", function, "fixed/f")
        fails("EACCES", os.unlink, "fixed/f")
        fails("EACCES", os.rmdir, "fixed/d")
        fails("EACCES", os.rename, "fixed/f", "new")
        fails("EACCES", os.rename, "file", "fixed/new")
        fails("EACCES", os.rename, "fixed", "blind/moved")  # its ".." would change
        fails("EACCES", os.listdir, "blind")
        os.unlink("blind/f")


@case
def each_kind_is_made_with_its_mode_less_the_umask():
    os.umask(0o027)
    make("file", mode=0o666)
    os.mkdir("dir", 0o1777)
    os.mkfifo("fifo", 0o666)
    os.symlink("nowhere", "link")
    socket.socket(socket.AF_UNIX).bind("socket")
    same({e.name: stat.filemode(e.stat(follow_symlinks=False).st_mode) for e in os.scandir()},
         dict(file="-rw-r-----", dir="drwxr-x--T", fifo="prw-r-----", link="lrwxrwxrwx", socket="srwxr-x---"))
    same((os.readlink("link"), os.lstat("link").st_size), ("nowhere", 7))
    fails("EINVAL", os.readlink, "file")
    fails("ENOENT", os.symlink, "", "empty")
    fails("EPERM", os.mknod, "x", stat.S_IFDIR)
    fails("EINVAL", os.mknod, "x", stat.S_IFLNK)


@root_case
def only_root_makes_devices():
    os.mknod("block", stat.S_IFBLK, os.makedev(4095, 1048575))
    same(os.stat("block").st_rdev, os.makedev(4095, 1048575))
    with user(ADA):
        fails("EPERM", os.mknod, "null", stat.S_IFCHR, os.makedev(1, 3))
        os.mknod("whiteout", stat.S_IFCHR, 0)


@root_case
def a_set_group_directory_passes_its_group_on():
    os.mkdir("d")
    os.chown("d", 0, STAFF)
    os.chmod("d", 0o2777)
    with user(ADA):
        make("f")
        make("d/f", mode=0o2755)
        os.mkdir("d/d", 0o755)
    same([(os.stat(p).st_uid, os.stat(p).st_gid, mode_of(p)) for p in ("f", "d/f", "d/d")],
         [(ADA, ADA, 0o644), (ADA, STAFF, 0o755), (ADA, STAFF, 0o2755)])


@root_case
def a_sticky_directory_protects_the_names_of_others():
    os.mkdir("d", 0o1777)
    make("d/ada", mode=0o666, owner=ADA)
    os.mkdir("d/root")
    with user(BOB):
        make("d/bob")
        fails("EPERM", os.unlink, "d/ada")
        fails("EPERM", os.rmdir, "d/root")
        fails("EPERM", os.rename, "d/ada", "mine")
        fails("EPERM", os.rename, "d/bob", "d/ada")
        os.unlink("d/bob")
    os.chown("d", BOB, BOB)
    with user(BOB):
        os.unlink("d/ada")


@case
def links_are_counted_and_an_open_file_outlives_them():
    make("a", b"content")
    os.link("a", "b")
    os.rename("a", "b")  # two names of one file: nothing happens
    fd = os.open("b", os.O_RDWR)
    for links, name in ((2, "a"), (1, "b")):
        same((os.fstat(fd).st_nlink, os.fstat(fd).st_ino), (links, os.stat(name).st_ino))
        os.unlink(name)
    os.pwrite(fd, b"C", 0)
    same((os.fstat(fd).st_nlink, os.read(fd, 9), os.listdir()), (0, b"Content", []))


@case
def directories_and_files_are_not_mixed_up():
    os.makedirs("d/sub")
    os.mkdir("empty")
    make("f")
    fails("EISDIR", os.unlink, "d")
    fails("EPERM", os.link, "d", "x")
    fails("ENOTDIR", os.rmdir, "f")
    fails("ENOTEMPTY", os.rmdir, "d")
    fails("EINVAL", os.rmdir, "empty/.")
    for error, old, new in (("EISDIR", "f", "empty"), ("ENOTDIR", "d", "f"), ("ENOTEMPTY", "empty", "d"), ("EINVAL", "d", "d/sub/x"),
                            ("ENOTEMPTY", "d/sub", "d"), ("EBUSY", "d/.", "x")):
        fails(error, os.rename, old, new)
    os.rename("d/sub", "empty")
    assert os.path.samefile("empty/..", ".")
    os.rmdir("d")
    same(sorted(os.listdir()), ["empty", "f"])


@case
def a_change_of_names_sets_the_times_of_the_directory():
    make("file")
    changes = [lambda f=f, i=i: f(str(i)) for i, f in enumerate(MAKERS)]
    for change in changes + [lambda: os.unlink("0"), lambda: os.rmdir("1"), lambda: os.rename("2", "3")]:
        os.utime(".", (1, 1))
        before = time.time()
        change()
        assert os.stat(".").st_mtime > before - 5


@case
def rename_replaces_refuses_or_exchanges():
    make("a", b"a")
    make("b", b"b")
    os.mkdir("d")
    fails("EEXIST", rename2, "a", "b", NOREPLACE)
    fails("ENOENT", rename2, "a", "none", EXCHANGE)
    for flags in (EXCHANGE | NOREPLACE, EXCHANGE | WHITEOUT, 8):
        fails("EINVAL", rename2, "a", "b", flags)
    rename2("a", "d", EXCHANGE)
    rename2("d", "a/moved", NOREPLACE)
    old = os.open("b", os.O_RDONLY)
    os.rename("a/moved", "b")
    same((read("b"), os.read(old, 9), os.listdir("a")), (b"a", b"b", []))


@case
def rename_leaves_a_whiteout():
    make("a", b"a")
    os.mkdir("d")
    make("d/b")
    rename2("a", "d/b", WHITEOUT)
    rename2("d", "e", WHITEOUT | NOREPLACE)
    same([(os.stat(p).st_mode, os.stat(p).st_rdev) for p in "ad"], [(stat.S_IFCHR, 0)] * 2)
    same((read("e/b"), sorted(os.listdir())), (b"a", ["a", "d", "e"]))
