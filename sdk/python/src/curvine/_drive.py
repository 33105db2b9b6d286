# SPDX-License-Identifier: Apache-2.0
"""Three ways to run an operation: blocking, many at once, and in an event loop.

An operation is a generator. It yields each request that it needs and goes on when that has ended, or gets its error thrown in.
"""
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
        self.queue = Queue()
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


def wait_all(operations: Iterable[Operation[T]], width: int) -> list[T | Exception]:
    """Run up to width operations at a time. An error takes the place of its result."""
    batch: _Batch[T] = _Batch()
    todo = enumerate(operations)
    try:
        while True:
            while len(batch.running) < width and (item := next(todo, None)):
                batch.advance(*item, None)
            if not batch.running:
                return [batch.results[i] for i in range(len(batch.results))]
            for request in batch.queue.take(True):
                batch.advance(*batch.running.pop(request), request)
    finally:
        for request in batch.running:
            request.cancel()
        while batch.running and batch.queue.take(True):  # a request that ends later than this is leaked
            pass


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
