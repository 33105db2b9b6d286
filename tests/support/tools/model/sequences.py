"""Every short sequence of calls on one file, from each state that has a shortcut.

A case has the directory STATE/FIRST/SECOND..., which is named after its calls. So a later comparison of the trees names the sequence.
A new shortcut in the product gets a state here, and a new kind of call gets a method of Side.
"""
import concurrent.futures
import itertools
import mmap
import os
import pathlib
import random
import shlex
import shutil
import subprocess
import sys

from .calls import differences, digest, fallocate, opened, outcome, read, status, tree, write_all
from .ways import Local, Remote

NOISE = random.Random(0).randbytes(1 << 19)
# Inline content ends at 4 KiB, and bundles end at 128 KiB. model.bash makes blocks of 1 MiB.
TINY, SMALL, LARGE, BLOCK = 100, 6000, 140000, 1 << 20
PUNCH_HOLE = 3
REPLACE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
HELD_CASES = 200  # so many keep their descriptors open while a command runs between their calls

# The size of the file before the first call, and the kinds of attachment that have the state.
STATES = {
    "new": (None, "plain scratch fs rw"),  # its creator has it open
    "own": (None, "plain scratch fs"),     # the same in an own directory
    "inline": (TINY, "plain scratch fs rw"),
    "bundled": (SMALL, "plain scratch fs rw"),
    "large": (LARGE, "plain scratch fs rw"),
    "saved": (SMALL, "fs"),                # with --rw, each closed file is saved
    "imported": (SMALL, "fs rw"),
    "catalog": (SMALL, "fs rw"),           # imported, and read before
}


def call(client, kinds="plain scratch fs rw"):
    def describe(method):
        method.client, method.kinds = client, kinds.split()
        return method
    return describe


def read_descriptor(fd):
    return digest(os.pread(fd, 2 * BLOCK, 0)), status(os.fstat(fd))


class Side:
    """One case, on the local disk or on Curvine. A descriptor is opened at its first use, and stays open."""

    def __init__(self, directory, mount, other, ways):
        self.directory, self.mount, self.other, self.ways = directory, mount, other, ways
        self.descriptors, self.unsynced, self.client, self.step = {}, set(), "mount", 0
        self.library_file = None

    @property
    def file(self):
        return self.directory + "/f"

    def data(self, n):
        at = 1000 * self.step + len(self.directory)
        return NOISE[at:at + n]

    def descriptor(self, name, flags, top=None):
        if name not in self.descriptors:
            self.descriptors[name] = os.open((top or self.mount) + self.file, flags, 0o644)
        if flags != os.O_RDONLY:
            self.unsynced.add(name)
        return self.descriptors[name]

    def first(self):
        return self.descriptor("first", os.O_RDWR | os.O_CREAT)

    def close_descriptor(self, name):
        self.unsynced.discard(name)
        if name in self.descriptors:
            os.close(self.descriptors.pop(name))

    def save(self, path, n):
        opened(path, REPLACE, lambda fd: write_all(fd, self.data(n), 0))

    def turn_to(self, client):
        """Another client is promised the content only after fsync."""
        while client != self.client and self.unsynced:
            os.fsync(self.descriptors[self.unsynced.pop()])
        self.client = client

    def begin(self, state):
        if state == "own":
            os.mkdir(self.mount + self.directory)
            self.directory += "/d"
            os.mkdir(self.mount + self.directory)
        if state in ("new", "own"):
            self.first()
        if state == "catalog":
            return digest(read(self.mount + self.file)), digest(read(self.other + self.file))

    def run(self, method):
        self.step += 1
        self.turn_to(method.client)
        return method(self)

    def end(self):
        found = {}
        for name in sorted(self.descriptors):
            self.turn_to("other" if name.startswith("other") else "mount")
            found[name] = read_descriptor(self.descriptors[name])
        if self.library_file:
            found["library"] = self.run(Side.library_read)
            self.ways.close_file(self.library_file)
        for name in sorted(self.descriptors):
            self.close_descriptor(name)
        return {**found, **(tree(self.mount + self.directory) if os.path.isdir(self.mount + self.directory) else {})}

    # -- by the first descriptor --
    @call("mount")
    def write_tiny(self):
        write_all(self.first(), self.data(TINY // 2), 10)

    @call("mount")
    def write_small(self):
        write_all(self.first(), self.data(SMALL), 0)

    @call("mount")
    def write_large(self):
        write_all(self.first(), self.data(LARGE), 0)

    @call("mount")
    def write_far(self):
        write_all(self.first(), self.data(SMALL), BLOCK - TINY)

    @call("mount")
    def truncate_to_0(self):
        os.ftruncate(self.first(), 0)

    @call("mount")
    def truncate_to_tiny(self):
        os.ftruncate(self.first(), TINY // 3)

    @call("mount")
    def truncate_to_large(self):
        os.ftruncate(self.first(), LARGE - 1)

    @call("mount")
    def punch(self):
        fallocate(self.first(), PUNCH_HOLE, 20, 5000)

    @call("mount")
    def map(self):
        if os.fstat(self.first()).st_size and "other writer" not in self.descriptors:  # see docs/reference/semantics.md
            for fd in filter(None, [self.first(), self.descriptors.get("appender")]):  # its O_APPEND must not move the pages
                with mmap.mmap(fd, 0) as m:
                    m[-20:] = self.data(20)
                    m.flush()
            os.utime(self.first())  # tmpfs does not

    @call("mount")
    def fsync(self):
        os.fsync(self.first())

    @call("mount")
    def close(self):
        self.close_descriptor("first")

    # -- only with --calls: they leave holes at the end of a block that has several chunks --
    @call("mount", "")
    def write_farther(self):
        write_all(self.first(), self.data(SMALL), 2 * BLOCK)

    @call("mount", "")
    def truncate_to_far(self):
        os.ftruncate(self.first(), BLOCK + SMALL)

    @call("mount", "")
    def punch_far(self):
        fallocate(self.first(), PUNCH_HOLE, BLOCK, 2 * BLOCK)

    # -- only with --calls: what is left of a large file fits into a bundle --
    @call("mount", "")
    def truncate_to_small(self):
        os.ftruncate(self.first(), 2 * SMALL)

    # -- by further descriptors --
    @call("mount")
    def open_truncating(self):
        self.close_descriptor("second")
        self.descriptor("second", os.O_RDWR | os.O_CREAT | os.O_TRUNC)

    @call("mount")
    def append(self):
        os.write(self.descriptor("appender", os.O_RDWR | os.O_CREAT | os.O_APPEND), self.data(SMALL - 2000))

    @call("mount")
    def overwrite(self):
        self.save(self.mount + self.file, SMALL + 1)

    @call("mount")
    def read(self):
        return read_descriptor(self.descriptor("reader", os.O_RDONLY))

    # -- by name --
    @call("mount")
    def unlink(self):
        os.unlink(self.mount + self.file)

    @call("mount")
    def rename(self):
        os.rename(self.mount + self.file, self.mount + self.directory + "/g")

    @call("mount")
    def replace(self):
        """By the file that was renamed away, or else by a new one."""
        new = self.mount + self.directory + "/g"
        if not os.path.exists(new):
            self.save(new, SMALL + 2)
        os.rename(new, self.mount + self.file)

    @call("mount", "plain scratch")
    def link(self):
        os.link(self.mount + self.file, self.mount + self.directory + "/g")

    @call("mount")
    def set_attributes(self):
        os.chmod(self.mount + self.file, 0o600)
        os.utime(self.mount + self.file, ns=(10**18, 10**18))
        os.utime(self.mount + self.file)  # file systems differ in which later calls change a time

    @call("mount")
    def rename_directory(self):
        os.rename(self.mount + self.directory, self.mount + self.directory + "+")
        self.directory += "+"

    @call("mount")
    def renew_directory(self):
        shutil.rmtree(self.mount + self.directory)
        os.mkdir(self.mount + self.directory)

    # -- through the other mount --
    @call("other")
    def other_read(self):
        return read_descriptor(self.descriptor("other reader", os.O_RDONLY, self.other))

    @call("other")
    def other_write(self):
        write_all(self.descriptor("other writer", os.O_RDWR, self.other), self.data(SMALL), TINY // 2)

    @call("other")
    def other_truncate(self):
        os.truncate(self.other + self.file, 0)

    @call("other")
    def other_unlink(self):
        os.unlink(self.other + self.file)

    # -- through the library and the gateway --
    @call("library")
    def library_overwrite(self):
        self.ways.write(self.file, REPLACE, self.data(SMALL + 3), 0)

    @call("library")
    def library_read(self):
        self.library_file = self.library_file or self.ways.open(self.file, os.O_RDONLY)
        return digest(self.ways.read(self.library_file))

    @call("gateway")
    def gateway_put(self):
        self.ways.put(self.file, self.data(SMALL + 4))

    @call("gateway")
    def gateway_get(self):
        found = self.ways.get(self.file)
        return found and digest(found)


class Case:
    def __init__(self, state, methods):
        self.state, self.methods = state, methods
        self.directory = "/".join([state, *(m.__name__ for m in methods)])
        self.sides, self.wrong = [], None

    def same(self, what, action):
        """After a difference the calls go on, so that the descriptors are closed."""
        expected, got = (outcome(lambda: action(side)) for side in self.sides)
        if expected != got and not self.wrong:
            both_trees = isinstance(expected, dict) and isinstance(got, dict)
            told = "; ".join(differences("at", expected, got)) if both_trees else f"expected {expected}, got {got}"
            self.wrong = f"{self.directory}: {what}: {told}"

    def steps(self):
        yield lambda: self.same("begin", lambda side: side.begin(self.state))
        for n, method in enumerate(self.methods):
            yield lambda n=n, method=method: self.same(f"call {n + 1}", lambda side: side.run(method))
        yield lambda: self.same("end", Side.end)


def is_interrupted(case):
    first, *between, last = (m.client for m in case.methods)
    return first == last and first not in between


def chosen_cases(options):
    methods = [m for name, m in vars(Side).items() if options.kind in getattr(m, "kinds", []) and name not in options.without
               and (not options.clients or m.client in options.clients)]
    methods = [getattr(Side, name) for name in options.calls] or methods
    states = [s for s, (_, kinds) in STATES.items() if options.kind in kinds.split() and (not options.states or s in options.states)]
    cases = [Case(s, sequence) for s in states for sequence in itertools.product(methods, repeat=options.length)]
    cases = [c for c in cases if options.only in c.directory and (not options.interrupted or is_interrupted(c))]
    return random.Random(options.seed).sample(cases, options.sample) if 0 < options.sample < len(cases) else cases


def put_file(top, case):
    with open(f"{top}/{case.directory}/f", "wb") as f:
        f.write(NOISE[-STATES[case.state][0]:])


def is_imported(case):
    return case.state in ("imported", "catalog")


def fill(options):
    """Make the files that the store has from the start."""
    for case in filter(is_imported, chosen_cases(options)):
        os.makedirs(f"{options.reference}/{case.directory}")
        put_file(options.reference, case)
        # versitygw removes empty directories after a DELETE, and then fails a concurrent PUT of another key below them.
        pathlib.Path(options.reference, case.directory).with_name("never_empty").touch()


def shell(command):
    subprocess.run(shlex.split(command), check=True, stdout=subprocess.DEVNULL)


class Run:
    def __init__(self, options, pool):
        self.options, self.pool = options, pool
        self.reference, (self.mount, self.other) = options.reference + "/", (m + "/" for m in options.mounts)
        self.remote = Remote(options.path[1:] + "/", options.library)

    def each(self, action, things):
        list(self.pool.map(action, things))

    def make_directory(self, case):
        """The other mount makes it, so that it is not the first one's own."""
        for top in self.reference, self.other:
            os.makedirs(top + (os.path.dirname(case.directory) if case.state == "own" else case.directory), exist_ok=True)

    def make_file(self, case):
        if STATES[case.state][0] and not is_imported(case):
            for top in self.reference, self.mount:
                put_file(top, case)

    def give_sides(self, case):
        case.sides = [Side(case.directory, self.reference, self.reference, Local(self.reference)),
                      Side(case.directory, self.mount, self.other, self.remote)]

    def at_once(self, case):
        if case.state != "saved":
            self.make_file(case)
        self.give_sides(case)
        for step in case.steps():
            step()

    def in_lockstep(self, cases):
        """All make their first call, the command runs, and all make their next call. A kill may lose what was not synced."""
        self.each(self.make_file, [c for c in cases if c.state != "saved"])
        self.each(self.give_sides, cases)
        for n, steps in enumerate(zip(*(c.steps() for c in cases))):
            if 2 <= n <= self.options.length:
                self.each(lambda case: case.same("fsync", lambda side: side.turn_to(None)), cases)
                shell(self.options.between)
            self.each(lambda step: step(), steps)

    def run(self, cases):
        self.each(self.make_directory, [c for c in cases if not is_imported(c)])
        if saved := [c for c in cases if c.state == "saved"]:
            self.each(self.make_file, saved)
            shell(f"{self.options.cv} sync flush")
        if self.options.between:
            for at in range(0, len(cases), HELD_CASES):
                self.in_lockstep(cases[at:at + HELD_CASES])
        elif self.options.after_each:
            for case in cases:
                self.at_once(case)
                shell(self.options.after_each)
        else:
            self.each(self.at_once, cases)
        self.remote.close()


def enumerate_all(options):
    cases = chosen_cases(options)
    with concurrent.futures.ThreadPoolExecutor(options.threads) as pool:
        Run(options, pool).run(cases)
    wrong = [c.wrong for c in cases if c.wrong]
    print(f"{len(cases)} sequences, {len(wrong)} differences")
    sys.exit("\n".join(wrong[:40]) or not cases)
