"""open(2) with its flags, content, and the limits of both."""
import ctypes
import os
import resource
from os import O_APPEND, O_CREAT, O_EXCL, O_RDONLY, O_RDWR, O_TMPFILE, O_TRUNC, O_WRONLY

from kit import ADA, call, case, fails, make, mode_of, outcome, read, root_case, same, user

KEEP_SIZE, PUNCH_HOLE, AT_FDCWD, AT_SYMLINK_FOLLOW = 1, 2, -100, 0x400


def allocate(fd, how, offset, length):
    call("fallocate", fd, how, ctypes.c_int64(offset), ctypes.c_int64(length))


def give_name(fd, path):
    call("linkat", AT_FDCWD, f"/proc/self/fd/{fd}", AT_FDCWD, path, AT_SYMLINK_FOLLOW)


@case
def open_refuses_the_wrong_kind():
    os.symlink("f", "link")
    os.mkfifo("fifo")
    os.open("link", O_CREAT)
    for error, path, flags in (("EISDIR", ".", O_WRONLY), ("EISDIR", ".", O_CREAT), ("ENOTDIR", "f", os.O_DIRECTORY),
                               ("ELOOP", "link", os.O_NOFOLLOW), ("ENXIO", "fifo", O_WRONLY | os.O_NONBLOCK),
                               ("EINVAL", ".", O_TMPFILE), ("ENOTDIR", "f", O_TMPFILE | O_RDWR)):
        fails(error, os.open, path, flags)


@root_case
def open_goes_by_the_one_class_that_fits():
    make("f")
    for shift, owner, group in ((6, ADA, 0), (3, 0, ADA), (0, 0, 0)):
        os.chown("f", owner, group)
        for rights in range(8):
            os.chmod("f", 0o777 & ~(7 << shift) | rights << shift)
            with user(ADA):
                for flags, needs in ((O_RDONLY, 4), (O_WRONLY, 2), (O_RDWR, 6), (O_RDONLY | O_TRUNC, 6)):
                    same(outcome(lambda: os.close(os.open("f", flags))), "EACCES" if needs & ~rights else None)
                same([os.access("f", m) for m in (1, 2, 4)], [bool(rights & m) for m in (1, 2, 4)])
    os.chmod("f", 0)
    same((os.access("f", os.R_OK | os.W_OK), os.access("f", os.X_OK)), (True, False))


@root_case
def a_descriptor_keeps_its_rights():
    make("theirs")
    with user(ADA):
        fails("EPERM", os.open, "theirs", os.O_NOATIME)
        fd = os.open("f", O_CREAT | O_RDWR, 0)
        os.write(fd, b"abc")
        os.ftruncate(fd, 2)
        same(os.pread(fd, 9, 0), b"ab")
        fails("EACCES", os.truncate, "f", 0)


@case
def writes_truncations_and_holes_give_the_right_bytes():
    for size in (10, 100000):
        fd = os.open("f", O_CREAT | O_RDWR | O_TRUNC)
        same(os.read(fd, 1), b"")
        os.pwrite(fd, b"end", size)
        os.write(os.open("f", O_WRONLY | O_APPEND), b"!")
        same(read("f"), bytes(size) + b"end!")
        os.truncate("f", size + 2)
        os.ftruncate(fd, size + 3)
        allocate(fd, PUNCH_HOLE | KEEP_SIZE, size, 1)
        allocate(fd, 0, size, 5)
        allocate(fd, KEEP_SIZE, size, 50)
        os.fsync(fd)
        same(read("f"), bytes(size) + b"\0n\0\0\0")
        fails("ENXIO", os.lseek, fd, size + 5, os.SEEK_DATA)


@case
def calls_on_content_refuse_what_makes_no_sense():
    make("f")
    reader, writer = os.open("f", O_RDONLY), os.open("f", O_WRONLY)
    fails("EBADF", os.write, reader, b"x")
    fails("EBADF", os.read, writer, 1)
    fails("EBADF", allocate, reader, 0, 0, 1)
    fails("EINVAL", os.ftruncate, reader, 0)
    fails("EINVAL", os.truncate, "f", -1)
    fails("EINVAL", os.lseek, reader, -1, os.SEEK_SET)
    fails("EINVAL", allocate, writer, 0, 0, 0)
    fails("EOPNOTSUPP", allocate, writer, PUNCH_HOLE, 0, 1)
    fails("EISDIR", os.truncate, ".", 0)
    fails("EISDIR", os.read, os.open(".", O_RDONLY), 1)
    fails("ENOTTY", os.get_terminal_size, reader)


@case
def a_tmpfile_has_no_name_until_it_is_linked():
    os.umask(0o027)
    os.mkdir("d")
    for content in (b"small", b"large" * 20000):
        fd = os.open("d", O_TMPFILE | O_RDWR, 0o666)
        os.write(fd, content)
        same((os.listdir("d"), os.fstat(fd).st_nlink), ([], 0))
        fails("EEXIST", give_name, fd, "d")
        give_name(fd, "f")
        os.close(fd)
        same((read("f"), mode_of("f"), os.stat("f").st_nlink), (content, 0o640, 1))
        fd = os.open("f", O_RDONLY)
        os.unlink("f")
        fails("ENOENT", give_name, fd, "f")
    fails("ENOENT", give_name, os.open("d", O_TMPFILE | O_RDWR | O_EXCL), "f")
    os.rmdir("d")


@root_case
def a_tmpfile_needs_a_directory_to_write_in():
    os.mkdir("d", 0o755)
    with user(ADA):
        fails("EACCES", os.open, "d", O_TMPFILE | O_RDWR)
        same(os.fstat(os.open(".", O_TMPFILE | O_RDWR)).st_uid, ADA)


@case
def limits_of_names():
    name = bytes(b for b in range(1, 256) if b != ord("/")) + b"x"
    same(os.pathconf(".", "PC_NAME_MAX"), len(name))
    os.symlink("t" * 1000, name)
    same((os.listdir(b"."), os.readlink(name)), ([name], b"t" * 1000))
    fails("ENAMETOOLONG", os.symlink, "t" * 4096, "long")
    for _ in range(20):  # deeper than any path can name
        os.mkdir("d" * 255)
        os.chdir("d" * 255)
    make("f", b"deep")
    same(read("f"), b"deep")


@case
def limits_of_size():
    """Each file system has its own largest file. Below it the bytes must be right, above it the error."""
    for size in (2**32 + 1, 2**40, 2**58, 2**58 + 1, 2**62):
        fd = os.open(str(size), O_CREAT | O_RDWR)
        os.write(fd, b"first" * 2000)
        if size > 2**40 and outcome(os.ftruncate, fd, size) == "EFBIG":
            fails("EFBIG", os.pwrite, fd, b"x", size - 1)
            fails("EFBIG", allocate, fd, 0, size - 1, 1)
        else:
            os.pwrite(fd, b"x", size - 1)
            os.fsync(fd)
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            same((os.fstat(fd).st_size, os.pread(fd, 9, size - 2)), (size, b"\0x"))
        same(os.pread(fd, 5, 0), b"first")
        os.unlink(str(size))
    resource.setrlimit(resource.RLIMIT_FSIZE, (2**20, 2**20))
    fails("EFBIG", os.pwrite, fd, b"x", 2**20)
