"""Calls that work alike on both sides, and whose results can be compared."""
import ctypes
import errno
import hashlib
import os
import stat

GIVEN_BEFORE_NS = 1_600_000_000 * 10**9  # an earlier time was set by somebody, a later one comes from a clock
AT_FDCWD = -100
libc = ctypes.CDLL(None, use_errno=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")


def digest(data):
    return len(data), hashlib.sha1(data).hexdigest()[:12]


def read(path):
    with open(path, "rb") as f:
        return f.read()


def write_all(fd, data, offset):
    while data:
        n = os.pwrite(fd, data, offset)
        data, offset = data[n:], offset + n


def opened(path, flags, use):
    fd = os.open(path, flags, 0o644)
    try:
        return use(fd)
    finally:
        os.close(fd)


def outcome(call):
    try:
        return call()
    except OSError as e:
        return errno.errorcode[e.errno]


def renameat2(old, new, flags):
    checked(libc.renameat2(AT_FDCWD, os.fsencode(old), AT_FDCWD, os.fsencode(new), flags))


def fallocate(fd, how, at, n):
    checked(libc.fallocate(fd, how, ctypes.c_long(at), ctypes.c_long(n)))


def read_sparse(fd):
    """Skip the holes, as cp and tar do."""
    found, at = bytearray(os.fstat(fd).st_size), 0
    while at < len(found) and (at := outcome(lambda: os.lseek(fd, at, os.SEEK_DATA))) != "ENXIO":
        end = os.lseek(fd, at, os.SEEK_HOLE)
        assert at < end <= len(found), (at, end, len(found))
        found[at:end], at = os.pread(fd, end - at, at), end
    return digest(found)


def inode(s):
    return oct(s.st_mode), s.st_uid, s.st_gid, s.st_nlink, None if stat.S_ISDIR(s.st_mode) else s.st_size


def status(s):
    """A directory's size and time are each file system's own."""
    given = s.st_mtime_ns if stat.S_ISREG(s.st_mode) and s.st_mtime_ns < GIVEN_BEFORE_NS else None
    return oct(s.st_mode), s.st_uid, s.st_gid, None if stat.S_ISDIR(s.st_mode) else s.st_size, given


def xattrs(path):
    """In a file:// store, write-back leaves a tag of its own."""
    return {name: os.getxattr(path, name) for name in os.listxattr(path) if name.startswith("user.") and name != "user.curvine.write"}


def walk(top, below=""):
    """Paths with their lstat, in order, each directory before its names."""
    for name in sorted(os.listdir(f"{top}/{below}")):
        s = os.lstat(f"{top}/{below}{name}")
        yield below + name, s
        if stat.S_ISDIR(s.st_mode):
            yield from walk(top, f"{below}{name}/")


def content(path, s):
    return digest(read(path)) if stat.S_ISREG(s.st_mode) else digest(os.readlink(path).encode()) if stat.S_ISLNK(s.st_mode) else None


def tree(top):
    return {p: (status(s), outcome(lambda: content(f"{top}/{p}", s)), {} if stat.S_ISLNK(s.st_mode) else xattrs(f"{top}/{p}")) for p, s in walk(top)}


def differences(where, expected, got):
    return [f"{where}: {p}: expected {expected.get(p)}, got {got.get(p)}" for p in sorted({*expected, *got}) if expected.get(p) != got.get(p)]
