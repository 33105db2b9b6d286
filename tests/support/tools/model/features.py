"""Every feature, through every way in. Files and directories share a few names, so they often replace each other."""
import errno
import fcntl
import mmap
import os
import shlex
import shutil
import signal
import stat
import subprocess
import time

from gateway_client import Client

from .calls import (GIVEN_BEFORE_NS, checked, digest, fallocate, libc, opened, read, read_sparse, renameat2, status,
                    tree, walk, write_all, xattrs)
from .twins import NotNow, Twins, operation

NAMES = ["a", "b", "c", "d", "latest", "_SUCCESS"]
DEPTH = 3
HELD_MAX = 100  # what is written to a removed file stays in the cache until its close
# Inline content, a small write, a chunk of the client, a block (as model.bats sets it), two of them, a large upload, a part.
BOUNDARIES = {1: 20, 4 << 10: 40, 64 << 10: 15, 256 << 10: 8, 1 << 20: 6, 2 << 20: 2, 4 << 20: 2, 5 << 20: 1}
RENAME_NOREPLACE, RENAME_EXCHANGE = 1, 2
FALLOC_KEEP_SIZE, FALLOC_PUNCH_HOLE = 1, 2


def rename(old, new, flags=0):
    """The kernel gives ESTALE for a directory that it still knows under another parent, until it is looked up (docs/reference/semantics.md)."""
    try:
        renameat2(old, new, flags)
    except OSError as e:
        if e.errno != errno.ESTALE or not [p for p in (old, new) if os.path.isdir(p)]:
            raise
        renameat2(old, new, flags)


class Choices(Twins):
    """The ways in, and the choice of paths and data."""

    def begin(self):
        self.noise = self.rnd.randbytes(6 << 20)

    def cv(self, *words, feed=b"", may_fail=False):
        self.log.append("  cv " + " ".join(words))
        return self.command(self.options.cv, words, feed, may_fail)

    def library(self, case, path, feed=b""):
        """With any of the library's features."""
        words = case, self.remote(path)[1:], str(self.rnd.randrange(8))
        self.log.append("  cv-library " + " ".join(words))
        return self.command(self.options.library, words, feed, False)

    def command(self, program, words, feed, may_fail):
        done = subprocess.run([*shlex.split(program), *words], input=feed, capture_output=True, check=False)
        if done.returncode and not may_fail:
            self.fail(f"status {done.returncode}: {done.stdout[:500]} {done.stderr.decode()}")
        return done.stdout

    def remote(self, path):
        return f"{self.options.path}/{path}"

    def some(self, *kinds):
        found = [p for p, s in walk(self.reference) if not kinds or stat.S_IFMT(s.st_mode) in kinds]
        if not found:
            raise NotNow
        return self.rnd.choice(found)

    def file(self):
        return self.some(stat.S_IFREG)

    def no_link(self):
        return self.some(stat.S_IFREG, stat.S_IFDIR)

    def name(self):
        """In a directory that exists. It may be taken."""
        above = [""] + [p + "/" for p, s in walk(self.reference) if stat.S_ISDIR(s.st_mode) and p.count("/") < DEPTH - 1]
        return self.rnd.choice(above) + self.rnd.choice(NAMES)

    def free_name(self):
        p = self.name()
        if os.path.lexists(self.reference + p):
            raise NotNow
        return p

    def file_name(self):
        p = self.name()
        if os.path.islink(self.reference + p) or os.path.isdir(self.reference + p):
            raise NotNow
        return p

    def size(self):
        boundary = self.rnd.choices(list(BOUNDARIES), list(BOUNDARIES.values()))[0]
        return self.rnd.choice([boundary - 1, boundary, boundary + 1, self.rnd.randrange(boundary)])

    def data(self):
        at = self.rnd.randrange(1 << 19)
        return self.noise[at:at + self.size()]

    def time_ns(self):
        ns = self.rnd.randrange(10**9, GIVEN_BEFORE_NS)
        return ns - ns % int(os.environ.get("MODEL_TIME_UNIT_NS", 1))  # what the store keeps


class Features(Choices):
    def end(self):
        while self.held:
            self.held_read()
            self.release()

    # -- content --
    @operation(14)
    def replace(self):
        p, data = self.file_name(), self.data()
        self.both(f"{p} {len(data)}", lambda d: opened(d + p, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, lambda fd: write_all(fd, data, 0)))

    @operation(5)
    def patch(self):
        p, data, at = self.file(), self.data(), self.size()
        self.both(f"{p} {len(data)} at {at}", lambda d: opened(d + p, os.O_WRONLY, lambda fd: write_all(fd, data, at)))

    @operation(3)
    def append(self):
        p, data = self.file(), self.data()
        self.both(f"{p} {len(data)}", lambda d: opened(d + p, os.O_WRONLY | os.O_APPEND, lambda fd: os.write(fd, data)))

    @operation(3)
    def truncate(self):
        p, size = self.file(), self.size()
        if size == os.path.getsize(self.reference + p):  # file systems differ in whether that changes the time
            raise NotNow
        self.both(f"{p} {size}", lambda d: os.truncate(d + p, size))

    @operation(8)
    def read(self):
        p = self.file()
        self.both(p, lambda d: digest(read(d + p)))

    @operation(1)
    def read_sparse(self):
        p = self.file()
        self.both(p, lambda d: opened(d + p, os.O_RDONLY, read_sparse))

    @operation(2)
    def write_mapped(self):
        def change(fd):
            with mmap.mmap(fd, 0) as m:
                m[at:at + len(data)] = data
                m.flush()
            os.utime(fd)  # tmpfs does not
        p, data, at = self.file(), self.data(), self.size()
        data = data[:max(0, os.path.getsize(self.reference + p) - at)]
        if not data:
            raise NotNow
        self.both(f"{p} {len(data)} at {at}", lambda d: opened(d + p, os.O_RDWR, change))

    @operation(2)
    def fallocate(self):
        def allocate(fd):
            fallocate(fd, how, at, n)
            os.utime(fd)  # file systems differ
        p, at, n = self.file(), self.size(), self.size() + 1
        how = self.rnd.choice([0, FALLOC_KEEP_SIZE, FALLOC_KEEP_SIZE | FALLOC_PUNCH_HOLE])
        self.both(f"{p} mode {how}, {n} at {at}", lambda d: opened(d + p, os.O_RDWR, allocate))

    @operation(2)
    def copy_range(self):
        def copy(source, target):
            while os.copy_file_range(source, target, 1 << 30):
                pass
        p, q = self.file(), self.free_name()
        self.both(f"{p} {q}", lambda d: opened(d + p, os.O_RDONLY, lambda a: opened(d + q, os.O_WRONLY | os.O_CREAT, lambda b: copy(a, b))))

    # -- files that stay open, whatever becomes of their names --
    @operation(3)
    def hold(self):
        if len(self.held) >= HELD_MAX:
            raise NotNow
        p, mount, flags = self.file(), self.rnd.choice(self.mounts), self.rnd.choice([os.O_RDONLY, os.O_RDWR])
        self.log.append(f"  {mount} {p} flags {flags}")
        self.held.append((os.open(self.reference + p, flags), os.open(mount + p, flags)))

    @operation(3)
    def held_read(self):
        self.both_held("", lambda fd: digest(os.pread(fd, 1 << 25, 0)))

    @operation(3)
    def held_write(self):
        data, at = self.data(), self.size()
        self.both_held(f"{len(data)} at {at}", lambda fd: (write_all(fd, data, at), os.fsync(fd)))

    @operation(2)
    def release(self):
        self.close_both(self.descriptors())

    @operation(1)
    def lock(self):
        def exclusive(first, second):
            fcntl.flock(first, fcntl.LOCK_EX)
            try:
                fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)
            finally:
                fcntl.flock(first, fcntl.LOCK_UN)
        p, other = self.file(), self.rnd.choice(self.mounts)
        self.both(p, lambda d: opened(d + p, os.O_RDONLY, lambda a: opened((d if d == self.reference else other) + p, os.O_RDONLY,
                                                                           lambda b: exclusive(a, b))))

    # -- names --
    @operation(6)
    def mkdir(self):
        p = self.name()
        self.both(p, lambda d: os.mkdir(d + p, 0o755))

    @operation(4)
    def unlink(self):
        p = self.some()
        self.both(p, lambda d: os.unlink(d + p))

    @operation(2)
    def rmdir(self):
        p = self.some()
        self.both(p, lambda d: os.rmdir(d + p))

    @operation(1)
    def remove_tree(self):
        p = self.some(stat.S_IFDIR)
        self.both(p, lambda d: shutil.rmtree(d + p))

    @operation(10)
    def rename(self):
        p, q = self.some(), self.name()
        self.both(f"{p} {q}", lambda d: rename(d + p, d + q))

    def rename_with(self, p, q, flags):
        self.both(f"{p} {q}", lambda d: rename(d + p, d + q, flags))

    @operation(1)
    def rename_no_replace(self):
        self.rename_with(self.some(), self.name(), RENAME_NOREPLACE)

    @operation(2, "plain scratch fs")
    def exchange(self):
        self.rename_with(self.some(), self.some(), RENAME_EXCHANGE)

    @operation(2)
    def file_becomes_directory(self):
        p, name = self.file(), self.rnd.choice(NAMES)
        self.both(f"{p} {name}", lambda d: (os.rename(d + p, d + "tmp"), os.mkdir(d + p, 0o755), os.rename(d + "tmp", f"{d}{p}/{name}")))

    @operation(1)
    def directory_becomes_file(self):
        p = self.file()
        above = os.path.dirname(p)
        if not above:
            raise NotNow
        self.both(p, lambda d: (os.rename(d + p, d + "tmp"), shutil.rmtree(d + above), os.rename(d + "tmp", d + above)))

    @operation(2)
    def symlink(self):
        p, target = self.name(), f"target-{self.rnd.randrange(100)}"
        self.both(f"{target} {p}", lambda d: (os.symlink(target, d + p), os.readlink(d + p)))

    @operation(2, "plain scratch")
    def link(self):
        p, q = self.file(), self.name()
        self.both(f"{p} {q}", lambda d: (os.link(d + p, d + q), os.stat(d + p).st_nlink))

    @operation(1)
    def name_temporary_file(self):
        def fill_and_link(fd, path):
            write_all(fd, data, 0)
            checked(libc.linkat(-100, f"/proc/self/fd/{fd}".encode(), -100, os.fsencode(path), 0x400))  # AT_SYMLINK_FOLLOW
        p, data = self.free_name(), self.data()
        self.both(f"{p} {len(data)}", lambda d: opened(d + os.path.dirname(p), os.O_TMPFILE | os.O_WRONLY, lambda fd: fill_and_link(fd, d + p)))

    @operation(1)
    def pipe_comes_and_goes(self):
        p = self.free_name()
        self.both(p, lambda d: (os.mkfifo(d + p), status(os.lstat(d + p)), os.unlink(d + p)))

    @operation(3)
    def list(self):
        p = os.path.dirname(self.name())
        self.both(p, lambda d: (sorted(os.listdir(d + p)), opened(d + p, os.O_RDONLY, os.fsync), os.statvfs(d + p).f_namemax))

    # -- attributes --
    @operation(5)
    def stat(self):
        p = self.name()
        self.both(p, lambda d: (status(os.lstat(d + p)), os.access(d + p, os.R_OK)))

    @operation(3)
    def chmod(self):
        p, mode = self.no_link(), 0o700 | self.rnd.randrange(0o100)
        self.both(f"{p} {mode:o}", lambda d: os.chmod(d + p, mode))

    @operation(1)
    def chown(self):
        p, uid, gid = self.no_link(), self.rnd.randrange(3) * 1000, self.rnd.randrange(3) * 1000
        self.both(f"{p} {uid}:{gid}", lambda d: os.chown(d + p, uid, gid))

    @operation(3)
    def touch(self):
        p, ns = self.no_link(), self.time_ns()
        self.both(f"{p} {ns}", lambda d: os.utime(d + p, ns=(ns, ns)))

    @operation(2)
    def set_xattr(self):
        p, name, value = self.no_link(), "user." + self.rnd.choice("xy"), self.data()[:20]
        self.both(f"{p} {name} {value.hex()}", lambda d: (os.setxattr(d + p, name, value), xattrs(d + p)))

    @operation(1)
    def remove_xattr(self):
        p, name = self.no_link(), "user." + self.rnd.choice("xy")
        self.both(f"{p} {name}", lambda d: os.removexattr(d + p, name))

    # -- cv fs --
    @operation(2, cv=True)
    def cv_put(self):
        p, data = self.free_name(), self.data()
        opened(self.reference + p, os.O_WRONLY | os.O_CREAT, lambda fd: write_all(fd, data, 0))
        self.cv("fs", "put", self.reference + p, self.remote(p))

    @operation(2, cv=True)
    def cv_cat(self):
        p = self.file()
        self.same(p, lambda: digest(read(self.reference + p)), lambda: digest(self.cv("fs", "cat", self.remote(p))))

    @operation(1, cv=True)
    def cv_cp(self):
        p, q = self.file(), self.free_name()
        self.cv("fs", "cp", self.remote(p), self.remote(q))
        shutil.copyfile(self.reference + p, self.reference + q)
        self.both(q, lambda d: (os.chmod(d + q, 0o644), os.utime(d + q)))

    @operation(2, cv=True)
    def cv_mv(self):
        p, q = self.some(), self.free_name()
        if q.startswith(p + "/"):
            raise NotNow
        os.rename(self.reference + p, self.reference + q)
        self.cv("fs", "mv", self.remote(p), self.remote(q))

    @operation(1, cv=True)
    def cv_rm(self):
        p = self.file()
        os.unlink(self.reference + p)
        self.cv("fs", "rm", self.remote(p))

    @operation(1, cv=True)
    def cv_remove_tree(self):
        p = self.some(stat.S_IFDIR)
        shutil.rmtree(self.reference + p)
        self.cv("fs", "rm", "-r", self.remote(p))

    @operation(1, cv=True)
    def cv_mkdir(self):
        p = self.free_name()
        os.mkdir(self.reference + p, 0o755)
        self.cv("fs", "mkdir", self.remote(p))

    @operation(1, cv=True)
    def cv_truncate(self):
        p, size = self.file(), self.size()
        os.truncate(self.reference + p, size)
        os.utime(self.reference + p)
        self.cv("fs", "truncate", "--size", str(size), self.remote(p))
        self.cv("fs", "touch", self.remote(p))

    # -- libcurvine, which the SDKs use --
    @operation(3, cv=True)
    def library_publish(self):
        p, data = self.file_name(), self.data()
        opened(self.reference + "tmp", os.O_WRONLY | os.O_CREAT, lambda fd: write_all(fd, data, 0))
        os.rename(self.reference + "tmp", self.reference + p)
        self.library("publish-input", p, data)

    @operation(2, cv=True)
    def library_get(self):
        p = self.file()
        self.same(p, lambda: digest(read(self.reference + p)), lambda: digest(self.library("get-output", p)))

    @operation(1, cv=True)
    def library_remove(self):
        p = self.file()
        os.unlink(self.reference + p)
        self.library("remove-for-good", p)

    # -- the gateway, whose bucket is the directory --
    def key(self, path):
        if not self.options.gateway:
            raise NotNow
        return self.remote(path)[1:]

    @operation(4, cv=True)
    def gateway_put(self):
        p, data, how = self.file_name(), self.data(), self.rnd.choice(["whole", "whole", "parts", "webhdfs"])
        key, parts = self.key(p), [self.noise[:5 << 20], data] if how == "parts" else [data]
        self.log.append(f"  {how} {key}")
        opened(self.reference + "tmp", os.O_WRONLY | os.O_CREAT, lambda fd: write_all(fd, b"".join(parts), 0))
        if os.path.lexists(self.reference + p) and stat.S_ISREG((old := os.lstat(self.reference + p)).st_mode):
            if how != "webhdfs":
                os.chown(self.reference + "tmp", old.st_uid, old.st_gid)
                os.chmod(self.reference + "tmp", old.st_mode)
            elif old.st_mode & 0o044 != 0o044 or "system.posix_acl_access" in os.listxattr(self.reference + p):
                os.chmod(self.reference + "tmp", 0o600)
        os.rename(self.reference + "tmp", self.reference + p)
        if how == "parts":
            Client().upload(key, parts)
            while os.path.exists(self.mounts[0] + ".curvine-uploads"):  # it is removed after the answer
                os.sched_yield()
        else:
            (Client()("PUT", key, data) if how == "whole" else Client().web("PUT", key, "CREATE", data, overwrite="true")).ok()

    @operation(3, cv=True)
    def gateway_get(self):
        p = self.file()
        key = self.key(p)
        self.same(p, lambda: digest(read(self.reference + p)), lambda: digest(Client()("GET", key).ok().body))

    @operation(1, cv=True)
    def gateway_delete(self):
        p = self.file()
        key = self.key(p)
        Client()("DELETE", key).ok()
        os.unlink(self.reference + p)

    @operation(2, cv=True)
    def gateway_list(self):
        bucket = self.key("").strip("/")
        keys = [p + "/" * stat.S_ISDIR(s.st_mode) for p, s in walk(self.reference)
                if stat.S_ISREG(s.st_mode) or (stat.S_ISDIR(s.st_mode) and not os.listdir(self.reference + p))]
        list(walk(self.mounts[0]))  # with --rw, directories that are not cached also show the objects of symlinks
        self.same("keys", lambda: sorted(keys), lambda: Client().keys(bucket, max_keys="5"))

    # -- what must change nothing --
    @operation(2, "scratch fs", cv=True)
    def remove_and_restore(self):
        """The same mount must see it again, also while it holds the directory."""
        p, mount = self.some(), self.rnd.choice(self.mounts)
        if any(s.st_nlink > 1 and not stat.S_ISDIR(s.st_mode) for _, s in walk(self.reference)):  # only the last link returns
            raise NotNow
        self.cv("trash", "purge", self.options.path, may_fail=True)  # older entries would return, too
        remove = shutil.rmtree if stat.S_ISDIR(os.lstat(self.reference + p).st_mode) else os.unlink
        opened(mount + p, os.O_PATH | os.O_NOFOLLOW, lambda _: (
            remove(mount + p), self.cv("trash", "restore", self.remote(p)), self.both(p, tree, mount)))

    @operation(1, cv=True)
    def restart_daemon(self):
        self.cv("mount", "restart", self.rnd.choice(self.mounts))

    @operation(1, cv=True)
    def kill_daemon(self):
        """Only uncommitted writes may be lost, and closing a copy of a descriptor commits them. The mounts allow any number of crashes."""
        for _, there in self.held:
            os.close(os.dup(there))
        point = os.path.abspath(self.rnd.choice(self.mounts))
        daemons = subprocess.run(["pgrep", "-f", f"^cv-mountd .* {point}$"], capture_output=True, check=False).stdout.split()
        if not daemons:
            raise NotNow
        os.kill(int(daemons[0]), signal.SIGKILL)

    @operation(1.5, "fs", cv=True)
    def idle(self):
        """Write-back begins a second after a change. So the next operations meet it at any stage."""
        time.sleep(self.rnd.random())

    @operation(0.5, "fs rw", cv=True)
    def flush(self):
        self.cv("sync", "flush", self.options.path)

    @operation(1, "fs rw", cv=True)
    def free(self):
        self.cv("free", "-r", self.options.path, may_fail=True)  # it names the files that are unsaved

    @operation(1.5, "fs rw", cv=True)
    def load_everywhere(self):
        """Workers copy the blocks from each other. No later read may get such a copy of bytes that have changed since."""
        p, command = self.file(), self.rnd.choice(["load", "load", "pin"])
        self.cv(command, "--everywhere", self.remote(p), may_fail=True)  # a worker may be down
        self.both(p, lambda d: digest(read(d + p)))
        if command == "pin":
            self.cv("unpin", self.remote(p), may_fail=True)

    @operation(2, "fs rw", cv=True)
    def fetch_changes(self):
        self.cv("sync", self.options.path)
