"""An S3 server at a distance, and its requests."""
import os
from pathlib import Path
from typing import NamedTuple

from .host import MIB, ROOT, TOOLS, await_port, free_port, run, setting, start, temporary, write

KEY, SECRET = "figures", "figures-secret"
os.environ.update(AWS_REGION="us-east-1", AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET, AWSACCESSKEYID=KEY, AWSSECRETACCESSKEY=SECRET,
                  AWS_EC2_METADATA_DISABLED="true")


class Traffic(NamedTuple):
    verbs: list[str]
    mib: float
    most_in_flight: int


def distant(log: str, port: int, ms: float, mib: float) -> int:
    """Returns a port that delays each request to `port`, and limits each connection to `mib` a second."""
    far = free_port()
    start(log, TOOLS / "cv-far", "--listen", far, "--to", port, "--ms", ms, "--mib", mib, "--stall", "/stall/", ready="ready")
    return far


def mock(*options: object) -> str:
    """The endpoint of tests/s3/mock-s3, which can make up millions of objects. It writes mock.log."""
    port = free_port()
    start("mock.log", ROOT / "tests/s3/mock-s3", "--listen", port, *options, ready="ready")
    return f"http://127.0.0.1:{port}"


class Bucket:
    """versitygw, with the bucket "bucket" in the directory `path`. `endpoint` is MS (30) milliseconds away, and `near` is the server itself."""

    def __init__(self, ms: float | None = None, mib: float = 20, parent: str | None = "/dev/shm", flags: tuple[object, ...] = ()) -> None:
        top, port = temporary(parent), free_port()
        self.path, self.log = top / "data/bucket", Path("far.log").resolve()
        self.path.mkdir(parents=True)
        self.metadata = top / "meta/bucket" if parent else None
        run(ROOT / "tests/s3/install")
        start("server.log", "env", f"S3_ACCESS={KEY}", f"S3_SECRET={SECRET}", *["S3_XATTRS=1"] * (not parent),
              ROOT / "tests/s3/serve", f"127.0.0.1:{port}", f"{top}/", "--quiet", *flags)
        await_port(port)
        self.near = f"http://127.0.0.1:{port}"
        self.endpoint = f"http://127.0.0.1:{distant('far.log', port, setting('MS', 30) if ms is None else ms, mib)}"

    def objects(self, directories: int, files: int, size: int, top: str = "set") -> list[str]:
        names = [f"{top}/d{d:04}/f{f:06}" for d in range(directories) for f in range(files)]
        for number, name in enumerate(names):
            if number % 50000 == 0:  # links save space; a file can have only so many
                write(original := self.path / name, size)
            else:
                (self.path / name).parent.mkdir(exist_ok=True)
                os.link(original, self.path / name)
        return names

    def describe_objects(self) -> None:
        """For the files that we have put into its directory, the server lists an empty ETag and checksum algorithm. Mountpoint refuses those."""
        for file in filter(Path.is_file, self.path.rglob("*")):
            for name, value in {"etag": b'"figures-1"', "checksums": b'{"Algorithm": "CRC32C", "Type": "COMPOSITE"}'}.items():
                if self.metadata:
                    (sidecar := self.metadata / file.relative_to(self.path) / "meta").mkdir(parents=True, exist_ok=True)
                    (sidecar / name).write_bytes(value)
                else:
                    os.setxattr(file, f"user.{name}", value)

    def traffic(self) -> Traffic:
        """What `endpoint` has carried since the last call."""
        lines = [line.split() for line in self.log.read_text().splitlines()]
        os.truncate(self.log, 0)
        requests = [words for words in lines if words[0].isupper()]
        return Traffic([words[0] for words in requests], sum(int(words[1]) for words in lines if words[0] == "bytes") / MIB,
                       max((int(words[1]) for words in requests), default=0))
