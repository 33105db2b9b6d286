"""Each thread keeps one file open, which nobody could open for writing again. It prints a line after each fsync."""
import os

from .calls import digest, inode, read
from .twins import Twins, operation

# The largest size, and the mode. A file that may be written loses its name. The small one stays at the master.
FILES = [(3 << 20, 0o600), (1000, 0o600), (300000, 0o400), (6000, 0o600)]


class Held(Twins):
    def begin(self):
        self.limit, mode = FILES[self.number % len(FILES)]
        self.paths = [f"{top}held-{self.number}" for top in (self.reference, self.mounts[0])]
        self.files = [open(os.open(p, os.O_CREAT | os.O_EXCL | os.O_RDWR, mode), "r+b", 0) for p in self.paths]
        data = self.rnd.randbytes(self.limit)
        self.both_files("fill", lambda f: f.write(data))
        for path in self.paths if mode & 0o200 else []:
            os.unlink(path)

    def look(self):
        self.both_files("all", lambda f: (digest(os.pread(f.fileno(), self.limit + 1, 0)), inode(os.fstat(f.fileno()))))

    def end(self):
        self.both_files("close", lambda f: f.close())
        self.same("by name", lambda: digest(read(self.paths[0])), lambda: digest(read(self.paths[1])))

    def sync(self):
        os.fsync(self.files[1])

    def both_files(self, what, call):
        self.same(f"{self.paths[1]} {what}", lambda: call(self.files[0]), lambda: call(self.files[1]))

    def size(self):
        return os.fstat(self.files[0].fileno()).st_size

    def some_range(self):
        n = self.rnd.randint(1, min(self.rnd.choice([8000, 8000, 8000, 512 << 10]), self.limit))
        at = self.rnd.choice([self.rnd.randrange(6000), self.size(), *[self.rnd.randrange(self.limit)] * 2])
        return min(at, self.limit - n), n

    @operation(12)
    def write(self):
        at, n = self.some_range()
        data = self.rnd.randbytes(n)
        self.both_files(f"{n} at {at}", lambda f: (f.seek(at), f.write(data)))

    @operation(2)
    def truncate(self):
        size, _ = self.some_range()
        self.both_files(size, lambda f: f.truncate(size))

    @operation(2)
    def fsync(self):
        self.sync()
        os.write(1, b"%d synced\n" % self.number)
