"""Each thread changes one large file through libcurvine. They share a session. It needs our Python package."""
import curvine

from .calls import digest
from .held import Held
from .twins import operation

client = curvine.Client(timeout=60, cache_names=False)


class Library(Held):
    limit = 24 << 20

    def begin(self):
        self.paths = [f"{top}{self.number}" for top in (self.reference, self.mounts[0])]
        self.open("w+b")

    def open(self, mode):
        self.files = open(self.paths[0], mode, 0), curvine.open(self.paths[1], mode, 0, client=client)

    def look(self):
        """A read after each write would leave no write in flight."""

    def end(self):
        self.sync()
        self.both_files("close", lambda f: f.close())

    def sync(self):
        self.files[1].fsync()

    @operation(16)
    def read(self):
        at, n = self.some_range()
        self.both_files(f"{n} at {at}", lambda f: (f.seek(at), digest(f.read(n))))

    @operation(1)
    def reopen(self):
        self.both_files("close", lambda f: f.close())
        self.open("r+b")
