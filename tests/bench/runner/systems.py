"""Curvine, its peers, and the minimal programs beside which it is measured. All have their defaults, and end with their scope."""
import contextlib
import functools
import json
import os
import re
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from .bucket import KEY, SECRET, Bucket
from .host import BIN, ROOT, TOOLS, at_end, await_port, free_port, metric, own_network, remove, run, start, stop, temporary, until, words

JUICEFS = os.path.abspath(shutil.which(os.environ.get("JUICEFS", "juicefs")) or "/no/juicefs")
OTHER_BIN = os.environ.get("CV_OTHER_BIN") and os.path.abspath(os.environ["CV_OTHER_BIN"])
NEEDS = {"juicefs": ["root", JUICEFS, "redis-server"], "moosefs": ["root", "mfsmaster"], "hollow": ["root"], "floor": ["root"],
         "async": ["root"], "rclone": ["rclone"], "s3fs": ["s3fs"], "s5cmd": ["s5cmd"], "s3": ["s5cmd"],
         "mountpoint": ["root", "mountpoint-bench"]}


def chosen(usual: str, further: str = "") -> list[str]:
    """SYSTEMS, or those of `usual` that can run here. Call it first, because it may start the script again."""
    names = []
    for name in words("SYSTEMS", usual + " other" * bool(OTHER_BIN)):
        missing = [need for need in NEEDS.get(name, []) if (os.geteuid() if need == "root" else not shutil.which(need))]
        if name not in f"{usual} {further} other".split():
            print(f"{name} takes no part in this benchmark", file=sys.stderr)
        elif not missing:
            names.append(name)
        elif os.environ.get("SYSTEMS"):
            sys.exit(f"{name} needs {' and '.join(map(os.path.basename, missing))}: see tests/bench/install-distant")
    # JuiceFS may be a third party's build, MooseFS needs addresses of its own, and Mountpoint must not find EC2's metadata service.
    if {"juicefs", "moosefs", "mountpoint"} & set(names):
        own_network()
    return names


class System:
    """The local disk, and the base of all others. Programs see the files in `path`, and the servers keep them in `data`."""

    def __init__(self, name: str = "disk") -> None:
        self.name = name
        self.path = self.data = Path(name).resolve()
        self.path.mkdir()

    def __str__(self) -> str:
        return self.name

    def load(self, name: str) -> None:
        """Fills the cache, if there is one."""

    def remount(self) -> None:
        """Ends what the client has in its memory."""

    def pids(self) -> list[int]:
        return []


class Fuse(System):
    """A command that serves the directory `name` until that is unmounted."""

    def __init__(self, name: str, *command: object) -> None:
        super().__init__(name)
        self.command = command
        self.mount()

    def mount(self) -> None:
        self.daemon = start(f"{self}.log", *self.command)
        at_end(lambda: run("umount", "--lazy", self.path, check=False))
        until(lambda: os.path.ismount(self.path) or self.daemon.poll() is not None, 60)
        if self.daemon.returncode is not None:
            raise OSError(Path(f"{self}.log").read_text()[-3000:])
        if self.name in ("hollow", "floor", "async"):
            with contextlib.suppress(OSError):
                Path(f"/sys/class/bdi/0:{os.minor(self.path.stat().st_dev)}/read_ahead_kb").write_text("512")  # as cv-fuse does

    def remount(self) -> None:
        run("umount", self.path)
        stop(self.daemon)
        self.mount()


def hollow(content: str) -> Fuse:
    """Does no work, so it shows what FUSE costs. Each file of the size of `content` has its bytes."""
    return Fuse("hollow", TOOLS / "cv-hollow", "hollow", content)


def floor(name: str, files: int, size: int) -> Fuse:
    """Only fetches each file of cv-epoch by TCP, and computes its CRC."""
    port = free_port()
    start("floor.log", TOOLS / "cv-floor", "serve", port, files, size)
    await_port(port)
    return Fuse(name, TOOLS / "cv-floor", "mount" if name == "floor" else name, port, files, size, name)


def rclone(bucket: Bucket, *flags: object) -> Fuse:
    return Fuse("rclone", "rclone", "mount", ":s3:bucket", "rclone", "--s3-provider=Other", f"--s3-endpoint={bucket.endpoint}",
                f"--s3-access-key-id={KEY}", f"--s3-secret-access-key={SECRET}", "--cache-dir=rclone.cache", *flags)


def s3fs(bucket: Bucket, options: str) -> Fuse:
    return Fuse("s3fs", "s3fs", "bucket", "./s3fs", "-f", "-o", f"url={bucket.endpoint},use_path_request_style,{options}")


def mountpoint(bucket: Bucket, caches: bool = False) -> Fuse:
    """By default it has no cache, and so reads the bucket directly."""
    bucket.describe_objects()
    return Fuse("mountpoint", "mountpoint-bench", bucket.endpoint, "mountpoint", *[temporary() for _ in range(caches)])


def moosefs(servers: int = 1) -> Fuse:
    """It keeps two copies if it has two chunk servers, and refuses loopback addresses."""
    top = Path("moosefs.data").resolve()
    for n in range(1, servers + 1):
        run("ip", "address", "replace", f"10.99.0.{n}/32", "dev", "lo")
        (here := top / str(n)).joinpath("chunks").mkdir(parents=True)
        config = (f"WORKING_USER=root WORKING_GROUP=root NICE_LEVEL={os.nice(0)} DATA_PATH={here} EXPORTS_FILENAME={here}/exports "
                  f"HDD_CONF_FILENAME={here}/disks MASTER_HOST=10.99.0.1 MASTER_RECONNECTION_DELAY=1 BIND_HOST=10.99.0.{n} "
                  f"CSSERV_LISTEN_HOST=10.99.0.{n} HDD_FSYNC_BEFORE_CLOSE={int(servers > 1)} ")
        for name, text in {"metadata.mfs": "MFSM NEW", "exports": "* / rw,alldirs,admin,maproot=0\n", "disks": f"{here}/chunks\n",
                           "config": config.replace(" ", "\n")}.items():
            (here / name).write_text(text)
        for daemon in ["mfsmaster", "mfschunkserver"][n > 1:]:
            start("moosefs.log", daemon, "-f", "-c", here / "config", "start")
    system = Fuse("moosefs", "mfsmount", "moosefs", "-f", "-H", "10.99.0.1", "-o", f"mfsdelayedinit,mfsnice={os.nice(0)}")
    probe = "cd moosefs && rm -f ready && dd if=/dev/zero of=ready count=1 conv=fsync && mfsfileinfo ready"
    until(lambda: f"copy {servers}" in run("sh", "-c", probe, check=False), 60, 0.2)
    system.data = top
    return system


class JuiceFS(Fuse):
    """It reads only its own format. So it first copies the objects into the S3 server's directory, and then begins with an empty cache."""

    def __init__(self, bucket: Bucket, *flags: object) -> None:
        port = free_port()
        url = f"redis://127.0.0.1:{port}/1"
        self.redis = start("redis.log", "redis-server", "--bind", "127.0.0.1", "--port", port, ready="Ready to accept")
        (chunks := bucket.path.with_name("chunks")).mkdir()
        run(JUICEFS, "format", "--storage", "file", "--bucket", f"{chunks}/", url, "stall" if (bucket.path / "stall").exists() else "figures")
        run("env", f"VOLUME={url}", JUICEFS, "sync", "--inplace", "--dirs", "--threads", 32, f"{bucket.path}/", "jfs://VOLUME/")
        run(JUICEFS, "config", url, "--storage", "minio", "--bucket", f"{bucket.endpoint}/chunks", "--access-key", KEY, "--secret-key", SECRET,
            "--yes")
        cache = Path("juicefs.cache").resolve()
        super().__init__("juicefs", JUICEFS, "mount", "--no-usage-report", url, Path("juicefs").resolve(), "--cache-dir", cache, *flags)
        self.data = cache

    def again(self) -> "JuiceFS":
        """A new mount with an empty cache. It ends with the caller's scope."""
        if os.path.ismount(self.path):
            run("umount", self.path)
            stop(self.daemon)
        remove(self.data)
        self.mount()
        return self

    def load(self, name: str) -> None:
        run(JUICEFS, "warmup", self.path / name)

    def pids(self) -> list[int]:
        return [self.redis.pid, self.daemon.pid, *map(int, run("pgrep", "-P", self.daemon.pid, check=False).split())]


@functools.cache
def other_programs() -> Path:
    return Path(OTHER_BIN or run(ROOT / "tests/compat/build-release").strip())


class Curvine(System):
    """A cluster of "cv local up FLAG...". Its daemons start behind the prefix `host`, and all its commands behind `network`."""
    attachment = ":/b"

    def __init__(self, name: str = "curvine", *flags: object, host: Sequence[object] = (), network: Sequence[object] = ()) -> None:
        super().__init__(name)
        self.programs, self.host = other_programs() if name == "other" else BIN, host
        self.data = Path(f"{name}.cluster").resolve()
        self.command = *network, "env", f"PATH={self.programs}:{os.environ['PATH']}", "cv", "--dir", self.data
        at_end(lambda: run(*self.command, "local", "down", "--force", check=False))
        self.exports = self.up(*flags)

    def __call__(self, *words: object) -> str:
        return run(*self.command, *words)

    def json(self, *words: object) -> Any:
        return json.loads(run(*self.command, *words, "--json", check=False))

    def up(self, *flags: object) -> dict[str, str]:
        return dict(re.findall(r"export (\w+)=(\S+)", run(*self.host, *self.command, "local", "up", *flags)))

    def edit(self, script: str, files: str = "curvine*") -> None:
        """Stops the cluster, and changes its configuration with sed."""
        self("local", "down")
        run("sed", "-i", script, *self.data.glob(files + ".yaml"))

    def add_local_worker(self, size: str) -> None:
        config = self.data / "worker-local.yml"
        config.write_text(re.findall(r"^cluster:.*\n(?: .*\n)*", (self.data / "curvine.yaml").read_text(), re.M)[0] +
                          f'worker:\n  host: local\n  dirs: ["[SSD:{size}]{self.data}/local"]\n  socket: "{self.data}/local.sock"\n'
                          f"  listen: 127.0.0.1\n  advertise: 127.0.0.1\n  port: 0\n  http_port: {free_port()}\n")
        run(self.programs / "cv-worker", "-c", config, "format", "--cluster", self.json("raft", "status")["cluster"])
        start(f"{self}.log", self.programs / "cv-worker", "-c", config, ready="registered with")

    def attach(self, bucket: Bucket, *flags: object, at: str = ":/b") -> "Curvine":
        self.attachment = at
        self("mount", "s3://bucket", at, "--param", f"endpoint={bucket.endpoint}", *flags)
        return self

    def load(self, name: str) -> None:
        self("load", "-r", f"{self.attachment}/{name}")

    def mount(self, source: str = ":/", *flags: object) -> "Curvine":
        self.source, self.flags, self.mount_port = source, flags, free_port()
        self("mount", source, self.path, "--set", f"fuse.http_port={self.mount_port}", *flags)
        return self

    def remount(self) -> None:
        self("umount", "--force", self.path)
        self.mount(self.source, *self.flags)

    def pids(self, program: str = "") -> list[int]:
        return list(map(int, run("pgrep", "-f", f"^([^ ]*/)?cv-{program}.* .*{self.data}/").split()))

    def ports(self, daemon: str) -> list[int]:
        return [int(port) for config in sorted(self.data.glob("*.y*ml"), key=lambda path: path.stem)
                for port in re.findall(rf"^{daemon}:.*\n(?: .*\n)*? +http_port: (\d+)", config.read_text(), re.M)]

    def metric(self, daemon: str, pattern: str) -> float:
        if not (ports := self.ports(daemon)):
            raise OSError(f"no configuration in {self.data} has {daemon}.http_port")
        return sum(metric(port, f"{daemon}_{pattern}") for port in ports)

    def requests(self, daemon: str) -> float:
        """Those that every idle cluster has do not count."""
        return self.metric(daemon, r"op_seconds_count(?!.*(?:session_|heartbeat|check_in|ping|mirror_)).*")

    def leader(self) -> int:
        """Its place among the masters."""
        return leader_of(self.ports("master"))


def leader_of(http_ports: list[int]) -> int:
    def leading() -> list[int]:
        responses = (run("curl", "-fsm5", "--noproxy", "*", f"127.0.0.1:{port}/status", check=False) for port in http_ports)
        return [n for n, response in enumerate(responses) if response and json.loads(response)["status"]["state"] == "leading"]
    until(leading, 60, 0.1)
    return leading()[0]
