"""What the cases share. Each case runs in a process of its own, in an empty directory of mode 0777, with umask 0."""
import contextlib
import ctypes
import errno
import multiprocessing
import os
import signal
import stat
import sys
import time
import traceback

PATIENCE = 30 * int(os.environ.get("CV_PATIENCE", 1))
ADA, BOB, EVE, STAFF = 61001, 61002, 61003, 61100
SKIPPED = 77
libc = ctypes.CDLL(None, use_errno=True)
cases = []
other_dir = None


def case(function, needs_root=False):
    cases.append((f"{function.__module__[len('test_'):]}.{function.__name__}", function, needs_root))


def root_case(function):
    case(function, True)


def skip():
    os._exit(SKIPPED)


def fork(function):
    """Run it in a child that dies with us; returns the child's pid."""
    pid = os.fork()
    if pid:
        return pid
    try:
        libc.prctl(1, signal.SIGKILL)  # PR_SET_PDEATHSIG
        function()
        os._exit(0)
    except BaseException:
        traceback.print_exc()
        sys.stderr.flush()
        os._exit(1)


def join(pid):
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def run_case(function, here, there):
    global other_dir
    other_dir = there

    def body():
        signal.alarm(4 * PATIENCE)
        os.umask(0)
        os.chmod(here, 0o777)
        os.chdir(here)
        function()
    return {0: "passed", SKIPPED: "skipped"}.get(join(fork(body)), "failed")


def outcome(function, *args, **named):
    """Its result, or the name of its errno."""
    try:
        return function(*args, **named)
    except OSError as e:
        return errno.errorcode[e.errno]


def same(got, expected):
    assert got == expected, f"got {got!r}, expected {expected!r}"


def fails(name, function, *args, **named):
    same(outcome(function, *args, **named), errno.errorcode[getattr(errno, name)])


def until(condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, "not in time"
        time.sleep(0.005)


def call(name, *args):
    """A function of the C library that Python lacks."""
    if getattr(libc, name)(*(a.encode() if isinstance(a, str) else a for a in args)) < 0:
        raise OSError(ctypes.get_errno(), name)


@contextlib.contextmanager
def user(uid, *groups):
    """Act as this user, whose own group has the same number."""
    os.setgroups(groups)
    os.setresgid(uid, uid, 0)
    os.setresuid(uid, uid, 0)
    try:
        yield
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(0, 0, 0)


def make(path, content=b"", mode=0o644, owner=None):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    os.write(fd, content)
    os.close(fd)
    if owner:
        os.chown(path, owner, owner)
        os.chmod(path, mode)


def read(path):
    with open(path, "rb") as f:
        return f.read()


def mode_of(path):
    return stat.S_IMODE(os.stat(path).st_mode)


class Party:
    """Another process, on the other mount, with the file open. It calls function(fd, *args) for us."""

    def __init__(self, path, flags=os.O_RDWR):
        self.pipe, theirs = multiprocessing.Pipe()

        def serve():
            os.closerange(3, theirs.fileno())
            os.closerange(theirs.fileno() + 1, 1024)
            fd = os.open(os.path.join(other_dir, path), flags)
            theirs.send(None)
            while True:
                try:
                    function, args = theirs.recv()
                except (EOFError, ConnectionError):
                    return
                theirs.send(outcome(function, fd, *args))
        self.pid = fork(serve)
        theirs.close()
        self.result()

    def start(self, function, *args):
        self.pipe.send((function, args))

    def result(self):
        assert self.pipe.poll(PATIENCE), "no answer in time"
        return self.pipe.recv()

    def __call__(self, function, *args):
        self.start(function, *args)
        return self.result()

    def waits(self):
        return not self.pipe.poll(0.1)

    def kill(self):
        os.kill(self.pid, signal.SIGKILL)
        join(self.pid)
