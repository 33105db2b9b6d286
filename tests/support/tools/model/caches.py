"""After each change, every mount looks at all names and open files. That fills its caches for the next change."""
import os

from .calls import digest, inode, opened, outcome
from .twins import NotNow, Twins, operation

NAMES = ["a", "b", "c", "d/a", "d/b"]
HELD_MAX = 4


class Caches(Twins):
    def begin(self):
        self.both("mkdir d", lambda d: os.mkdir(d + "d"), self.mounts[0])

    def look(self):
        if len(self.held) > HELD_MAX:
            self.close_both(self.held[0])
        for mount in self.mounts:
            self.both("stat", lambda d: {p: outcome(lambda: inode(os.stat(d + p))) for p in NAMES}, mount)
            self.same("open files", lambda: self.contents(0), lambda: self.contents(1))

    def contents(self, side):
        return [digest(os.pread(pair[side], 1 << 20, 0)) for pair in self.held]

    def file(self):
        p = self.rnd.choice(NAMES)
        if not os.path.exists(self.reference + p):
            raise NotNow
        return p, os.path.getsize(self.reference + p)

    def data(self):
        return self.rnd.randbytes(self.rnd.choice([1, 100, 3000, 9000]))

    @operation(2)
    def append(self):
        p, data, flags = self.rnd.choice(NAMES), self.data(), os.O_WRONLY | os.O_CREAT | os.O_APPEND
        self.both(f"{p} {len(data)}", lambda d: opened(d + p, flags, lambda fd: os.write(fd, data)))

    @operation(1)
    def write(self):
        (p, size), data = self.file(), self.data()
        at = self.rnd.randint(0, size)
        self.open_both(p, os.O_RDWR, None)
        for fd in self.held[-1]:
            os.pwrite(fd, data, at)
            os.fsync(fd)

    @operation(1)
    def keep(self):
        self.open_both(self.file()[0], os.O_RDONLY, None)

    @operation(5)
    def change(self):
        (p, size), q, mode = self.file(), self.rnd.choice(NAMES), 0o600 | self.rnd.randrange(0o100)
        self.both(*self.rnd.choice([
            (f"truncate {p}", lambda d: os.truncate(d + p, size // 2)),
            (f"chmod {p}", lambda d: os.chmod(d + p, mode)),
            (f"rename {p} {q}", lambda d: os.rename(d + p, d + q)),
            (f"link {p} {q}", lambda d: os.link(d + p, d + q)),
            (f"unlink {p}", lambda d: os.unlink(d + p)),
        ]))
