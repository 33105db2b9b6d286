"""Owners, modes, times, extended attributes, and the flags of chattr(1)."""
import contextlib
import fcntl
import os
import struct
import time

from kit import ADA, BOB, STAFF, case, fails, make, mode_of, outcome, read, root_case, same, skip, user
from test_files import KEEP_SIZE, PUNCH_HOLE, allocate

GETFLAGS, SETFLAGS, IMMUTABLE, APPEND = 0x80086601, 0x40086602, 0x10, 0x20
if os.uname().machine.startswith("ppc"):  # its bits for the direction differ
    GETFLAGS, SETFLAGS = 0x40086601, 0x80086602


@root_case
def only_the_owner_changes_mode_and_group_and_only_root_the_owner():
    make("f", mode=0o666, owner=ADA)
    with user(BOB):
        fails("EPERM", os.chmod, "f", 0o777)
        fails("EPERM", os.chown, "f", -1, BOB)
    with user(ADA, STAFF):
        fails("EPERM", os.chown, "f", BOB, -1)
        fails("EPERM", os.chown, "f", -1, BOB)
        os.chown("f", ADA, STAFF)
        os.chmod("f", 0o7777)
    same((os.stat("f").st_gid, mode_of("f")), (STAFF, 0o7777))
    os.chown("f", BOB, -1)
    same(mode_of("f"), 0o1777)
    with user(BOB):
        os.chmod("f", 0o2755)
    same(mode_of("f"), 0o755)
    os.symlink("f", "link")
    os.lchown("link", 2**32 - 2, 0)
    same((os.lstat("link").st_uid, os.stat("link").st_uid), (2**32 - 2, BOB))


@root_case
def a_change_of_content_takes_set_id_bits_away():
    make("f", b"x")
    for change in (lambda: os.write(os.open("f", os.O_WRONLY), b"y"), lambda: os.truncate("f", 5), lambda: os.open("f", os.O_TRUNC)):
        os.chmod("f", 0o6777)
        with user(ADA):
            change()
        same(mode_of("f"), 0o777)


@root_case
def set_id_bits_given_after_a_write_outlast_the_close():
    for size in 1, 20000, 3 << 20:
        make(f"f{size}", owner=ADA)
        with user(ADA), open(f"f{size}", "wb", buffering=0) as f:
            f.write(b"x" * size)
            os.chmod(f.fileno(), 0o6755)
            os.fsync(f)
        os.utime(f"f{size}")  # the kernel may have cached the mode
        same((mode_of(f"f{size}"), read(f"f{size}") == b"x" * size), (0o6755, True))


@root_case
def a_capability_given_after_a_write_outlasts_the_close():
    net_raw = struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0)
    for size in 1, 20000, 3 << 20:
        with open(f"f{size}", "wb", buffering=0) as f:
            f.write(b"x" * size)
            os.setxattr(f.fileno(), "security.capability", net_raw)
            os.fsync(f)
        same(os.getxattr(f"f{size}", "security.capability"), net_raw)


@root_case
def the_last_of_a_thousand_groups_counts():
    make("f", b"x", 0o040, owner=10**9 + 999)
    with user(ADA, *range(10**9, 10**9 + 1000)):
        same(read("f"), b"x")


@case
def times_are_kept_to_the_nanosecond_and_clamped():
    make("f")
    for ns in (1, -10**18, 2 * 10**18 + 123456789):
        os.utime("f", ns=(ns, ns + 1))
        same((os.stat("f").st_atime_ns, os.stat("f").st_mtime_ns), (ns, ns + 1))
    os.utime("f", (-2**40, 2**40))
    assert os.stat("f").st_atime <= -2**31 and os.stat("f").st_mtime >= 2**31 - 1


@case
def every_change_moves_ctime():
    make("f")
    for change in (lambda: os.chmod("f", 0o600), lambda: os.link("f", "g"), lambda: os.unlink("g"), lambda: os.truncate("f", 1),
                   lambda: os.utime("f", (1, 1)), lambda: os.setxattr("f", "user.a", b""), lambda: os.removexattr("f", "user.a")):
        before = os.stat("f").st_ctime_ns
        time.sleep(0.02)  # the clock of a local file system ticks slowly
        change()
        assert os.stat("f").st_ctime_ns > before


@root_case
def writers_touch_and_owners_set_times():
    make("open", mode=0o666)
    make("closed")
    with user(ADA):
        os.utime("open")
        fails("EPERM", os.utime, "open", (1, 1))
        fails("EACCES", os.utime, "closed")


@case
def extended_attributes_and_their_limits():
    make("f")
    name = "user.".ljust(255, "n")
    fails("ENODATA", os.setxattr, "f", name, b"", os.XATTR_REPLACE)
    os.setxattr("f", name, b"\0\xff" * 500, os.XATTR_CREATE)
    fails("EEXIST", os.setxattr, "f", name, b"", os.XATTR_CREATE)
    same((name in os.listxattr("f"), os.getxattr("f", name)), (True, b"\0\xff" * 500))
    for error, bad, value in (("ERANGE", name + "n", b""), ("E2BIG", name, bytes(65537)), ("EOPNOTSUPP", "odd.a", b""),
                              ("EINVAL", "user.", b"")):
        fails(error, os.setxattr, "f", bad, value)
    os.removexattr("f", name)
    fails("ENODATA", os.getxattr, "f", name)
    fails("ENODATA", os.removexattr, "f", name)
    os.mkfifo("fifo")
    fails("EPERM", os.setxattr, "fifo", name, b"")


@root_case
def extended_attributes_need_rights():
    make("f", mode=0o600)
    os.setxattr("f", "trusted.a", b"")
    with user(ADA):
        fails("EACCES", os.getxattr, "f", "user.a")
        fails("EACCES", os.setxattr, "f", "user.a", b"")
        fails("ENODATA", os.getxattr, "f", "trusted.a")
        fails("EPERM", os.setxattr, "f", "trusted.a", b"")
        assert "trusted.a" not in os.listxattr("f")


def flags_of(fd):
    return struct.unpack("i4x", fcntl.ioctl(fd, GETFLAGS, bytes(8)))[0]


@contextlib.contextmanager
def flagged(path, flag):
    fd = os.open(path, os.O_RDONLY)
    before = flags_of(fd)
    if outcome(fcntl.ioctl, fd, SETFLAGS, struct.pack("l", before | flag)) == "EPERM":
        skip()  # root without CAP_LINUX_IMMUTABLE
    try:
        same(flags_of(fd), before | flag)
        with user(ADA):
            fails("EPERM", fcntl.ioctl, fd, SETFLAGS, struct.pack("l", before))
        yield
    finally:
        fcntl.ioctl(fd, SETFLAGS, struct.pack("l", before))


def nothing_changes(path):
    make("other")
    for function, *args in ((os.unlink,), (os.rename, "x"), (os.link, "x"), (os.chmod, 0), (os.chown, 1, 1), (os.utime, (1, 1)),
                            (os.truncate, 0), (os.setxattr, "user.a", b""), (os.open, os.O_WRONLY),
                            (os.open, os.O_WRONLY | os.O_APPEND | os.O_TRUNC), (lambda p: os.rename("other", p),)):
        fails("EPERM", function, path, *args)


@root_case
def an_immutable_file_resists_root():
    make("f", b"kept", owner=ADA)
    with flagged("f", IMMUTABLE):
        nothing_changes("f")
        fails("EPERM", os.open, "f", os.O_WRONLY | os.O_APPEND)
        fails("EPERM", os.utime, "f")
        same(read("f"), b"kept")
    os.unlink("f")


@root_case
def an_append_only_file_only_grows():
    make("f", b"one", owner=ADA)
    with flagged("f", APPEND):
        nothing_changes("f")
        os.utime("f")
        fd = os.open("f", os.O_WRONLY | os.O_APPEND)
        os.write(fd, b" two")
        fails("EPERM", os.ftruncate, fd, 0)
        fails("EPERM", allocate, fd, PUNCH_HOLE | KEEP_SIZE, 0, 1)
        fails("EPERM", lambda: (fcntl.fcntl(fd, fcntl.F_SETFL, 0), os.pwrite(fd, b"x", 0)))
        os.close(fd)
        same(read("f"), b"one two")


@root_case
def a_flagged_directory_keeps_its_names():
    os.mkdir("d")
    make("d/f")
    for flag, making in ((IMMUTABLE, "EPERM"), (APPEND, None)):
        with flagged("d", flag):
            same((outcome(make, "d/new"), outcome(os.mkdir, "d/sub")), (making, making))
            fails("EPERM", os.unlink, "d/f")
            fails("EPERM", os.rename, "d/f", "d/g")
            fails("EPERM", os.rename, "d", "e")
            os.truncate("d/f", 1)


@root_case
def a_file_that_is_being_written_takes_a_flag():
    os.write(os.open("log", os.O_CREAT | os.O_WRONLY | os.O_APPEND), b"line")
    with flagged("log", APPEND):
        fails("EPERM", os.unlink, "log")
