# SPDX-License-Identifier: Apache-2.0
"""Three ways to run an operation: blocking, many at once, and in an event loop.

An operation is a generator. It yields each request that it needs and goes on when that has ended, or gets its error thrown in.
"""
import os
import weakref
from collections.abc import Generator, Iterable
from typing import TYPE_CHECKING, Generic, TypeVar

from ._native import Queue, Request

if TYPE_CHECKING:
    import asyncio

T = TypeVar("T")
Operation = Generator[Request, None, T]


def _check(request: Request) -> None:
    try:
        request.result()
    except OSError as error:
        if request.path is not None:
            error.filename = request.path
        raise


def wait(operation: Operation[T]) -> T:
    try:
        request = next(operation)
        while True:
            try:
                request.run()
                _check(request)
            except BaseException as error:
                request = operation.throw(error)
            else:
                request = next(operation)
    except StopIteration as stop:
        value: T = stop.value
        return value


class _Batch(Generic[T]):
    def __init__(self) -> None:
        self.queue, self.pid = Queue(), os.getpid()
        self.running: dict[Request, tuple[int, Operation[T]]] = {}
        self.results: dict[int, T | Exception] = {}

    def advance(self, index: int, operation: Operation[T], ended: Request | None) -> None:
        try:
            try:
                if ended:
                    _check(ended)
            except OSError as error:
                request = operation.throw(error)
            else:
                request = next(operation)
            self.queue.submit(request)
            self.running[request] = index, operation
        except StopIteration as stop:
            self.results[index] = stop.value
        except Exception as error:
            self.results[index] = error

    def abandon(self) -> None:
        if self.pid != os.getpid():  # a forked child has dropped the parent's generator
            return
        for request in self.running:
            request.cancel()
        while self.running and (ended := self.queue.take(True)):  # a request that ends later than this is leaked
            for request in ended:
                del self.running[request]


def in_order(operations: Iterable[Operation[T]], width: int) -> Generator[T | Exception, None, None]:
    """Yield the results in order, while up to width operations run ahead. An error takes the place of its result."""
    batch: _Batch[T] = _Batch()
    todo = enumerate(operations)
    due = 0
    try:
        while True:
            while len(batch.running) + len(batch.results) < width and (item := next(todo, None)):
                batch.advance(*item, None)
            if due in batch.results:
                yield batch.results.pop(due)
                due += 1
            elif not batch.running:
                return
            else:
                for request in batch.queue.take(True):
                    batch.advance(*batch.running.pop(request), request)
    finally:
        batch.abandon()


def wait_all(operations: Iterable[Operation[T]], width: int) -> list[T | Exception]:
    return list(in_order(operations, width))


class _Completions:
    """The queue of one event loop."""

    def __init__(self, loop: "asyncio.AbstractEventLoop") -> None:
        self.queue = Queue()
        self.waiters: dict[Request, asyncio.Event] = {}
        loop.add_reader(self.queue.fileno(), self.wake)

    def wake(self) -> None:
        for request in self.queue.take(False):
            self.waiters.pop(request).set()


_completions: "weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Completions]" = weakref.WeakKeyDictionary()


async def _run(request: Request) -> None:
    import asyncio  # programs that only open files do not pay for it

    loop = asyncio.get_running_loop()
    if loop not in _completions:
        _completions[loop] = _Completions(loop)
    completions = _completions[loop]
    completions.queue.submit(request)
    ended = completions.waiters[request] = asyncio.Event()
    try:
        await ended.wait()
    except asyncio.CancelledError:
        request.cancel()
        await ended.wait()  # only then can the operation close its file
        raise
    _check(request)


async def in_loop(operation: Operation[T]) -> T:
    try:
        request = next(operation)
        while True:
            try:
                await _run(request)
            except GeneratorExit:
                raise
            except BaseException as error:
                request = operation.throw(error)
            else:
                request = next(operation)
    except StopIteration as stop:
        value: T = stop.value
        return value
