"""Names, owners, modes, times and attributes, by four users and with odd arguments. It needs root.

Left out, since FUSE hears nothing of it: fstat and fchmod of a fifo that lost its name while open, chown(-1, -1) of a
set-id file, set-group bits without group execute.
"""
import os
import stat

from .calls import content, digest, inode, opened, outcome, renameat2, walk
from .twins import NotNow, Twins, operation

USERS = {0: (0, []), 12345: (12345, [777, 888]), 12346: (12346, []), 12347: (777, [12345])}
NAMES = ["a", "b", "c", "d", "e"]
ODD = ["x" * 255, "y" * 256, "é", "new\nline", ".", ""]
MODES = [0o644, 0o600, 0o4755, 0o2755, 0o6777, 0o1777, 0, 0o111, 0o755, 0o777, 0o2777, 0o3777]
TIMES = [-1, -(10**9) - 1, 0, 1, 10**18, 2**31 * 10**9, 2**33 * 10**9 + 5, -(2**31) * 10**9, 123456789123456789]
ATTRIBUTES = ["user.a", "user.b", "user." + "n" * 250, "user." + "n" * 251, "trusted.t", "user.", "nospace.x"]
GROUPS = [0, 12345, 777, 888, 12346]
SIZES = [0, 1, 100, 4095, 4096, 4097, 10000, 100000, 2**40, 2**43]
FLAGS = {os.O_CREAT: 0.6, os.O_EXCL: 0.2, os.O_TRUNC: 0.3, os.O_APPEND: 0.2, os.O_NOFOLLOW: 0.1}


def become(uid, mask):
    os.seteuid(0)
    os.setegid(0)
    gid, groups = USERS[uid]
    os.setgroups(groups)
    os.setegid(gid)
    os.seteuid(uid)
    os.umask(mask)


def write_and_read(p, flags, mode, data):
    fd = os.open(p, flags | os.O_NONBLOCK, mode)
    try:
        said = [inode(os.fstat(fd))]
        if not stat.S_ISREG(os.fstat(fd).st_mode):
            return said
        if flags & os.O_ACCMODE:
            said += [os.write(fd, data), inode(os.fstat(fd))]
        if flags & os.O_ACCMODE != os.O_WRONLY:
            said.append(digest(os.pread(fd, 10000, 0)))
        return said
    finally:
        os.close(fd)


def unlink_open(fd, p, q):
    if not stat.S_ISREG(os.fstat(fd).st_mode):
        return None
    os.unlink(p)
    os.write(fd, b"hello")
    os.fchmod(fd, 0o640)
    linked = outcome(lambda: os.link(f"/proc/self/fd/{fd}", q, follow_symlinks=True))
    return linked, digest(os.pread(fd, 100, 0)), inode(os.fstat(fd))


def truncate_open(fd, size):
    os.write(fd, b"zz")
    os.ftruncate(fd, size)
    cut = inode(os.fstat(fd))
    os.lseek(fd, 0, os.SEEK_END)
    os.write(fd, b"qq")
    return cut, inode(os.fstat(fd))


def set_times(p, accessed, modified, follow):
    os.utime(p, ns=(accessed, modified), follow_symlinks=follow)
    s = os.stat(p, follow_symlinks=follow)
    return s.st_atime_ns, s.st_mtime_ns


def execute(p):
    pid = os.fork()
    if pid == 0:
        try:
            os.execv(p, ["x"])
        except OSError as e:
            os._exit(e.errno)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def names(p):
    return sorted(os.listdir(p))


def stats(p):
    return inode(os.stat(p)), inode(os.lstat(p))


BY_PATH = [os.rmdir, os.unlink, os.unlink, os.utime, os.readlink, names, stats, execute]


class Users(Twins):
    def begin(self):
        self.both("chmod", lambda d: os.chmod(d, 0o777))
        self.has_xattrs = outcome(lambda: os.getxattr(self.reference, "user.a")) == "ENODATA"

    def look(self):
        if self.done % 100 == 0:
            self.end()

    def end(self):
        def describe(p, s):
            keys = os.listxattr(p) if self.has_xattrs and not stat.S_ISLNK(s.st_mode) else []
            return inode(s), {key: os.getxattr(p, key) for key in keys}, s.st_size < 10**6 and content(p, s)
        self.both("tree", lambda d: {p: describe(d + p, s) for p, s in [("", os.lstat(d)), *walk(d)]})

    def as_user(self, what, call):
        uid, mask = self.rnd.choice([0, 12345, *USERS]), self.rnd.choice([0, 0o22, 0o77, 0o27])
        become(uid, mask)
        self.both(f"uid {uid} umask {mask:o} {what}", call)
        become(0, 0)

    def name(self):
        return self.rnd.choice(NAMES if self.rnd.random() < 0.97 else ODD)

    def path(self):
        return "/".join(self.name() for _ in range(self.rnd.choice([1, 1, 2, 2, 2, 3, 4])))

    def flags(self):
        return self.some_flags([os.O_RDONLY, os.O_WRONLY, os.O_RDWR], FLAGS)

    def follow(self):
        return self.rnd.random() < 0.7

    def data(self):
        return self.rnd.randbytes(self.rnd.choice([0, 1, 100, 4096, 5000]))

    @operation(6)
    def open(self):
        p, flags, mode, data = self.path(), self.flags(), self.rnd.choice(MODES), self.data()
        self.as_user(f"{p!r} {flags:o} {mode:o} {len(data)}", lambda d: write_and_read(d + p, flags, mode, data))

    @operation(4)
    def mkdir(self):
        p, mode = self.path(), self.rnd.choice(MODES)
        self.as_user(f"{p!r} {mode:o}", lambda d: os.mkdir(d + p, mode))

    @operation(8)
    def by_path(self):
        p, call = self.path(), self.rnd.choice(BY_PATH)
        self.as_user(f"{call.__name__} {p!r}", lambda d: call(d + p))

    @operation(4)
    def rename(self):
        p, q = self.path(), self.path()
        self.as_user(f"{p!r} {q!r}", lambda d: os.rename(d + p, d + q))

    @operation(3)
    def renameat2(self):
        p, q, flags = self.path(), self.path(), self.rnd.choice([1, 2, 2, 3, 8])
        self.as_user(f"{p!r} {q!r} {flags:o}", lambda d: renameat2(d + p, d + q, flags))

    @operation(2)
    def link(self):
        p, q, follow = self.path(), self.path(), self.follow()
        self.as_user(f"{p!r} {q!r} {follow}", lambda d: os.link(d + p, d + q, follow_symlinks=follow))

    @operation(1)
    def symlink(self):
        p, target = self.path(), self.rnd.choice([self.path(), self.name(), "", "l" * 4095, "l" * 4096, "."])
        self.as_user(f"{target!r:.20} {p!r}", lambda d: os.symlink(target, d + p))

    @operation(2)
    def chmod(self):
        p, mode = self.path(), self.rnd.choice(MODES)
        self.as_user(f"{p!r} {mode:o}", lambda d: os.chmod(d + p, mode))

    @operation(2)
    def chown(self):
        p, uid, gid, follow = self.path(), self.rnd.choice([-1, *USERS]), self.rnd.choice(GROUPS), self.follow()
        self.as_user(f"{p!r} {uid} {gid} {follow}", lambda d: os.chown(d + p, uid, gid, follow_symlinks=follow))

    @operation(1)
    def truncate(self):
        p, size = self.path(), self.rnd.choice(SIZES)
        self.as_user(f"{p!r} {size}", lambda d: os.truncate(d + p, size))

    @operation(1)
    def truncate_open(self):
        p, flags, size = self.path(), self.rnd.choice([os.O_WRONLY, os.O_RDWR]), self.rnd.choice(SIZES) % 20000
        self.as_user(f"{p!r} {flags:o} {size}",
                     lambda d: opened(d + p, flags | os.O_NONBLOCK, lambda fd: truncate_open(fd, size)))

    @operation(1)
    def unlink_open(self):
        p, q = self.path(), self.path()
        self.as_user(f"{p!r} {q!r}",
                     lambda d: opened(d + p, os.O_RDWR | os.O_NONBLOCK, lambda fd: unlink_open(fd, d + p, d + q)))

    @operation(1)
    def utimens(self):
        p, times, follow = self.path(), self.rnd.choices(TIMES, k=2), self.follow()
        self.as_user(f"{p!r} {times} {follow}", lambda d: set_times(d + p, *times, follow))

    @operation(1)
    def access(self):
        p, mode = self.path(), self.rnd.randrange(8)
        self.as_user(f"{p!r} {mode:o}", lambda d: os.access(d + p, mode, effective_ids=True))

    @operation(1)
    def mknod(self):
        p, mode = self.path(), self.rnd.choice([stat.S_IFREG, stat.S_IFIFO, stat.S_IFSOCK]) | self.rnd.choice(MODES)
        self.as_user(f"{p!r} {mode:o}", lambda d: os.mknod(d + p, mode))

    @operation(5)
    def xattr(self):
        if not self.has_xattrs:
            raise NotNow
        p, name, data, follow = self.path(), self.rnd.choice(ATTRIBUTES), self.data()[:2000], self.follow()
        how, what = self.rnd.choice([0, 0, 1, 2, 3]), self.rnd.choice(["set", "set", "get", "list", "remove"])
        self.as_user(f"{what} {p!r} {name} {len(data)} {how}", {
            "set": lambda d: os.setxattr(d + p, name, data, how, follow_symlinks=follow),
            "get": lambda d: os.getxattr(d + p, name),
            "list": lambda d: sorted(os.listxattr(d + p)),
            "remove": lambda d: os.removexattr(d + p, name),
        }[what])
