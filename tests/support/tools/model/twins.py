"""What all mixes share: the two sides, the choice of the next operation, and the report of a difference."""
import os
import random
import sys

from .calls import differences, outcome


class NotNow(Exception):
    """The tree has nothing for this operation."""


def operation(weight, kinds="plain scratch fs rw", cv=False):
    def describe(method):
        method.weight, method.kinds, method.needs_cv = weight, kinds.split(), cv
        return method
    return describe


class Twins:
    def __init__(self, options, number):
        self.options, self.reference, self.mounts = options, options.reference + "/", [m + "/" for m in options.mounts]
        self.number, self.rnd = number, random.Random(options.seed + "+" * number)
        self.held = []  # descriptors: at the reference, at a mount
        self.log, self.operation, self.done = [], None, 0

    def begin(self):
        """Runs before the first operation."""

    def look(self):
        """Runs after each operation."""

    def end(self):
        """Runs after the last operation."""

    def chosen(self):
        options = self.options
        known = {name: m for mix in type(self).__mro__ for name, m in vars(mix).items() if hasattr(m, "weight")}
        if unknown := set(options.without) - set(known):
            sys.exit(f"--without: no operation is named {', '.join(unknown)}")
        return [m for name, m in known.items()
                if options.kind in m.kinds and (options.cv or not m.needs_cv) and name not in options.without]

    def run(self, stop):
        chosen = self.chosen()
        self.begin()
        while self.done < self.options.count and not stop.is_set():
            method = self.rnd.choices(chosen, [m.weight for m in chosen])[0]
            self.operation = f"{self.done} {method.__name__}"
            self.log[:] = [*self.log[-100:], self.operation]
            try:
                method(self)
                self.done += 1
                self.look()
            except NotNow:
                self.log.pop()
            except OSError as e:
                self.fail(str(e))
        self.end()

    def fail(self, *said):
        sys.exit("\n".join([f"seed {self.options.seed}, after:", *self.log[-40:], *said]))

    def same(self, what, here, there):
        self.log.append(f"  {what}")
        results = outcome(here), outcome(there)
        if results[0] != results[1]:
            if all(isinstance(result, dict) for result in results):
                self.fail("\n".join(differences(f"operation {self.operation}", *results)))
            self.fail(f"expected {results[0]!r:.300}, got {results[1]!r:.300}, in operation {self.operation}: {what}")
        self.log[-1] += f" -> {results[0]!r:.60}"

    def both(self, what, call, mount=None):
        """call gets the top directory, with its '/'."""
        mount = mount or self.rnd.choice(self.mounts)
        self.same(f"{mount} {what}", lambda: call(self.reference), lambda: call(mount))

    def open_both(self, path, flags, mount):
        pair = []
        self.both(f"open {path} {flags:o}", lambda d: pair.append(os.open(d + path, flags, 0o644)), mount)
        if pair:
            self.held.append(tuple(pair))

    def descriptors(self):
        if not self.held:
            raise NotNow
        return self.rnd.choice(self.held)

    def both_held(self, what, call):
        here, there = self.descriptors()
        self.same(f"{os.readlink(f'/proc/self/fd/{there}')} {what}", lambda: call(here), lambda: call(there))

    def close_both(self, pair):
        self.held.remove(pair)
        self.same(os.readlink(f"/proc/self/fd/{pair[1]}"), lambda: os.close(pair[0]), lambda: os.close(pair[1]))

    def some_flags(self, modes, chances):
        return self.rnd.choice(modes) | sum(flag for flag, chance in chances.items() if self.rnd.random() < chance)
