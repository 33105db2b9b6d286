"""Processes, temporary directories, and what they cost. All that a scope has started ends with it."""
import atexit
import contextlib
import ctypes
import mmap
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NoReturn

ROOT = Path(__file__).resolve().parents[3]
BIN = Path(os.environ.get("CV_BIN", ROOT / "build/bin")).resolve()
TOOLS, BENCH = BIN.parent / "tools", BIN.parent / "bench"
INSTALLED = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "curvine-tests")
KIB, MIB = 1 << 10, 1 << 20
NOISE = os.urandom(MIB)
Process = subprocess.Popen[bytes]
scopes: list[contextlib.ExitStack] = []

if {"-h", "--help"} & set(sys.argv):
    print(sys.modules["__main__"].__doc__, sys.modules["runner"].__doc__, sep="\n")
    sys.exit()
signal.signal(signal.SIGTERM, signal.default_int_handler)
for variable in [v for v in os.environ if v.startswith(("AWS_", "CURVINE_"))]:  # no benchmark may reach the user's bucket or cluster
    del os.environ[variable]
os.environ["PATH"] = f"{INSTALLED}/distant-clients/bin:{os.environ['PATH']}:{INSTALLED}/distant-juicefs/bin:{INSTALLED}/distant-mountpoint/bin"


def setting(name: str, default: int) -> int:
    return int(os.environ.get(name) or default)


def words(name: str, default: str) -> list[str]:
    return (os.environ.get(name) or default).replace(",", " ").split()


def arguments(*defaults: int) -> list[int]:
    return [int(sys.argv[n]) if n < len(sys.argv) else default for n, default in enumerate(defaults, 1)]


def skip(why: str) -> NoReturn:
    print("left out:", why)
    sys.exit()


def needs_root() -> None:
    if os.geteuid():
        skip("it needs root")


def own_network() -> None:
    """Starts this script again in a network that has only a loopback."""
    if [name for _, name in socket.if_nameindex()] != ["lo"] and os.environ.get("OWN_NETWORK") != str(os.getpid()):
        os.execvpe("unshare", ["unshare", "-rn" if os.geteuid() else "-n", sys.executable, "-B", *sys.argv],
                   {**os.environ, "OWN_NETWORK": str(os.getpid())})
    run("ip", "link", "set", "lo", "up")


def limit_memory(size: int) -> None:
    """For this script and all that it starts, with their page cache. With version 2 of cgroups, systemd starts the script again."""
    if own := re.findall(r":memory:(.*)", Path("/proc/self/cgroup").read_text()):
        (group := Path(f"/sys/fs/cgroup/memory{own[0]}/cv-figures-{os.getpid()}")).mkdir()
        atexit.register(group.rmdir)
        (group / "memory.limit_in_bytes").write_text(str(size))
        (group / "cgroup.procs").write_text("0")
        atexit.register((group.parent / "cgroup.procs").write_text, "0")
    elif "cv-figures" not in Path("/proc/self/cgroup").read_text():
        os.execvp("systemd-run", ["systemd-run", "--quiet", "--scope", f"--unit=cv-figures-{os.getpid()}", f"--property=MemoryMax={size}",
                                  sys.executable, "-B", *sys.argv])


def other_host() -> list[object]:
    """A prefix for commands. With another boot id, Curvine takes them for those of another host, and sends content by TCP."""
    boot = Path(str(uuid.uuid4())).resolve()
    boot.write_text(boot.name + "\n")
    # The new mount namespace drops its copies of our mounts, which would keep them running.
    script = ("findmnt -rn -o TARGET,FSTYPE | awk '/cv-figures-|fuse.curvine/ { print $1 }' | xargs -r umount -lc; "
              'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"')
    return ["unshare", "--mount", "sh", "-c", script, boot]


def at_end(function: Callable[..., object], *args: Any) -> None:
    scopes[-1].callback(function, *args)


def temporary(parent: str | None = None) -> Path:
    directory = tempfile.mkdtemp(prefix="cv-figures-", dir=parent)
    at_end(remove, directory)
    return Path(directory)


@contextlib.contextmanager
def scope(parent: str | None = None) -> Iterator[contextlib.ExitStack]:
    """Runs in a new temporary directory."""
    before = os.getcwd()
    with contextlib.ExitStack() as stack:
        scopes.append(stack)
        try:
            os.chdir(temporary(parent))
            yield stack
        finally:
            scopes.pop()
            os.chdir(before)


def run(*command: object, check: bool = True) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True)
    if check and done.returncode:
        raise OSError(f"{' '.join(done.args)}: status {done.returncode}: {done.stdout[-1000:]}{done.stderr[-3000:]}")
    return done.stdout


def shell(script: str) -> str:
    return run("sh", "-ec", script)


def remove(*paths: object) -> None:
    run("rm", "-rf", "--one-file-system", *paths)


def start(log: str, *command: object, ready: str = "") -> Process:
    """Returns when the log has the text `ready`."""
    with open(log, "a") as output:
        seen = output.tell()
        child = subprocess.Popen(list(map(str, command)), stdout=output, stderr=subprocess.STDOUT)
    at_end(stop, child)
    until(lambda: child.poll() or ready.encode() in Path(log).read_bytes()[seen:])
    if child.returncode:
        raise OSError(f"{command}: {Path(log).read_text()[-3000:]}")
    return child


def stop(child: Process) -> None:
    child.terminate()
    with contextlib.suppress(subprocess.TimeoutExpired):
        child.wait(10)
    child.kill()
    child.wait()


def until(condition: Callable[[], object], seconds: float = 300, pause: float = 0.01) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s")
        time.sleep(pause)


def seconds_of(function: Callable[..., object], *args: object) -> float:
    began = time.monotonic()
    function(*args)
    return time.monotonic() - began


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def await_port(port: int) -> None:
    def listens() -> bool:
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", port)) == 0
    until(listens, 60)


def metric(port: int, pattern: str) -> float:
    """The sum of the metrics whose name and labels match. It fails if there is none."""
    values = re.findall(rf"^curvine_(?:{pattern}) (\S+)$", run("curl", "-fsS", "--noproxy", "*", f"127.0.0.1:{port}/metrics"), re.M)
    if not values:
        raise OSError(f"port {port} has no metric {pattern}")
    return sum(map(float, values))


def write(path: Path, size: int, sync: bool = False) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("wb", buffering=0) as f:
        for at in range(0, size, MIB):
            f.write(NOISE[:size - at])
        if sync:
            os.fsync(f.fileno())


def thread_ns(*pids: int) -> Counter[str]:
    """Processor time by the threads' names, without their numbers."""
    times: Counter[str] = Counter()
    for task in (task for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(OSError):  # the thread has ended
            times[re.sub(r"\d*\n", "", (task / "comm").read_text())] += int((task / "schedstat").read_text().split()[0])
    return times


def cpu_s(*pids: int) -> float:
    """With the children that they have waited for."""
    ticks = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15] for pid in pids)
    return sum(int(n) for four in ticks for n in four) / os.sysconf("SC_CLK_TCK")


def machine_cpu_s() -> float:
    ticks = Path("/proc/stat").read_text().split()
    return sum(int(ticks[n]) for n in (1, 2, 3, 6, 7)) / os.sysconf("SC_CLK_TCK")


def stolen_s() -> float:
    """How long the cores of this virtual machine have waited for its host."""
    return int(Path("/proc/stat").read_text().split()[8]) / os.sysconf("SC_CLK_TCK")


def memory_mib(*pids: int, kind: str = "RssAnon") -> float:
    """By default, the page cache and shared mappings do not count."""
    return sum(int(re.findall(kind + r":\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) for pid in pids) / KIB


def descriptors(top: Path) -> Iterator[int]:
    for path in top.rglob("*"):
        with contextlib.suppress(OSError), path.open("rb", buffering=0) as f:
            yield f.fileno()


def evict(top: Path) -> None:
    """Only these files leave the page cache: the machine may have other users."""
    run("sync", "-f", ".")
    for fd in descriptors(top):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)


def hold_in_memory(top: Path) -> None:
    """Some machines evict idle pages within seconds, although they have free memory."""
    libc, map_locked = ctypes.CDLL(None), 0x2000
    libc.mmap.restype = ctypes.c_void_p
    for fd in descriptors(top):
        size = ctypes.c_size_t(os.fstat(fd).st_size)
        at_end(libc.munmap, ctypes.c_void_p(libc.mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED | map_locked, fd, ctypes.c_long(0))), size)


def keep_memory(most: int = 6144 * MIB) -> None:
    """A virtual machine may give free stretches of 2 MiB back to its host. Their next use then costs more than the load.
    So we use memory once, and keep one page of each stretch."""
    size = min(most, os.sysconf("SC_AVPHYS_PAGES") * mmap.PAGESIZE * 9 // 10) // (2 * MIB) * 2 * MIB
    memory = mmap.mmap(-1, size, mmap.MAP_PRIVATE | mmap.MAP_POPULATE)
    for at in range(0, size, 2 * MIB):
        memory.madvise(mmap.MADV_DONTNEED, at, 2 * MIB - mmap.PAGESIZE)
    at_end(memory.close)
