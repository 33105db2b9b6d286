"""Content through many descriptors of a few files. The first mount changes, and the last one looks after fsync."""
import fcntl
import mmap
import os
import tempfile

from .calls import digest, fallocate, inode, outcome, read, read_sparse, status
from .twins import NotNow, Twins, operation

FILES = ["f0", "f1", "f2", "f3", "g0", "g1"]
TIMES = [10**18 + 1, 10**18 + 7, 5]
EDGES = [0, 1, 4095, 4096, 4097, 65536, 2**20 + 1]
FLAGS = {os.O_CREAT: 0.8, os.O_TRUNC: 0.15, os.O_APPEND: 0.2, os.O_EXCL: 0.05}
HELD_MAX = 12
FALLOC_ZERO_RANGE = 16


def dated(file):
    s = os.stat(file)
    return inode(s), status(s)


def access_mode(fd):
    return fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE


class Descriptors(Twins):
    def begin(self):
        self.allocations = [0, 1, 2, 3, 3, 3]
        with tempfile.TemporaryFile(dir=self.reference) as f:
            if not outcome(lambda: fallocate(f.fileno(), FALLOC_ZERO_RANGE, 0, 1)):  # tmpfs lacks it
                self.allocations += [FALLOC_ZERO_RANGE, FALLOC_ZERO_RANGE | 1]

    def end(self):
        while self.held:
            self.close()
        for mount in self.mounts:
            self.both("all", lambda d: {p: outcome(lambda: digest(read(d + p))) for p in FILES}, mount)

    def place(self):
        return self.rnd.choice([self.rnd.choice(EDGES), self.rnd.randrange(6000), self.rnd.randrange(3000000)])

    def data(self):
        return self.rnd.randbytes(self.rnd.choice([1, 10, 4096, 5000, 70000, 200000]))

    @operation(4)
    def open(self):
        if len(self.held) >= HELD_MAX:
            raise NotNow
        flags = self.some_flags([os.O_RDONLY, os.O_RDWR, os.O_RDWR, os.O_WRONLY], FLAGS)
        self.open_both(self.rnd.choice(FILES), flags, self.mounts[0])

    @operation(3)
    def close(self):
        self.close_both(self.descriptors())

    @operation(5)
    def change_by_name(self):
        (p, q), size, ns = self.rnd.choices(FILES, k=2), self.place(), self.rnd.choice(TIMES)
        what, call = self.rnd.choice([
            (f"utime {ns}", lambda d: os.utime(d + p, ns=(ns, ns))),
            ("unlink", lambda d: os.unlink(d + p)),
            (f"rename {q}", lambda d: os.rename(d + p, d + q)),
            (f"link {q}", lambda d: os.link(d + p, d + q)),
            (f"truncate {size}", lambda d: os.truncate(d + p, size)),
        ])
        self.both(f"{p} {what}", call, self.mounts[0])

    @operation(4)
    def look_by_name(self):
        p, mount = self.rnd.choice(FILES), self.mounts[-1 if self.rnd.random() < 0.7 else 0]
        if mount != self.mounts[0]:
            for _, there in self.held:
                os.fsync(there)
        self.both(p, self.rnd.choice([lambda d: dated(d + p), lambda d: digest(read(d + p))]), mount)

    @operation(20)
    def by_descriptor(self):
        at, n, data, ns = self.place(), self.place(), self.data(), self.rnd.choice(TIMES)
        self.both_held(*self.rnd.choice([
            *[(f"write {len(data)} at {at}", lambda fd: os.pwrite(fd, data, at))] * 8,
            *[(f"read {n} at {at}", lambda fd: digest(os.pread(fd, n, at)))] * 6,
            *[(f"truncate {n}", lambda fd: os.ftruncate(fd, n))] * 2,
            (f"append {len(data)}", lambda fd: (os.lseek(fd, 0, os.SEEK_END), os.write(fd, data))),
            (f"utime {ns}", lambda fd: (os.utime(fd, ns=(ns, ns)), dated(fd))),
            ("stat", dated),
            ("fsync", os.fsync),
        ]))

    @operation(2)
    def sparse(self):
        self.both_held("", lambda fd: access_mode(fd) != os.O_WRONLY and read_sparse(fd))

    @operation(4)
    def allocate(self):
        how, at, n = self.rnd.choice(self.allocations), self.place(), self.place() or 1
        self.both_held(f"mode {how}, {n} at {at}", lambda fd: (fallocate(fd, how, at, n), os.fstat(fd).st_size))

    @operation(1)
    def copy(self):
        def copy(side):
            done = 0
            while done < n and (got := os.copy_file_range(source[side], target[side], n - done, at + done, to + done)):
                done += got
            return done
        source, target, at, to, n = self.descriptors(), self.descriptors(), self.place(), self.place(), self.place()
        if os.path.sameopenfile(source[0], target[0]):
            raise NotNow
        self.same(f"{n} from {source} at {at} to {target} at {to}", lambda: copy(0), lambda: copy(1))

    @operation(4)
    def map(self):
        def use(fd):
            with mmap.mmap(fd, 0) as m:
                if changes:
                    at = 12345 % len(m)
                    m[at:at + 5000] = b"M" * len(m[at:at + 5000])
                    m.flush()
                return digest(m)
        (here, there), changes = self.descriptors(), self.rnd.random() < 0.75
        if access_mode(here) != os.O_RDWR or not os.fstat(here).st_size:
            raise NotNow
        self.same(f"{os.readlink(f'/proc/self/fd/{there}')} {changes=}", lambda: use(here), lambda: use(there))
        if changes:
            os.utime(here)  # tmpfs does not
