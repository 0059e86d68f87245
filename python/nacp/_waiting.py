"""Waits for the native module's operations, in a thread or in an event loop."""

import asyncio
import contextlib
import itertools
import math
import os
import select
import threading
import time
import weakref
from collections.abc import Callable, Generator, Iterator
from datetime import timedelta
from typing import Any, ClassVar, Generic, TypeVar

from . import _native
from ._errors import Closed, Timeout

T = TypeVar("T")
#: A timeout, or successive times to wait from an iterator that raises when the time is up.
Limit = float | timedelta | Iterator[float] | None

# Python runs signal handlers in the main thread, and only between native calls.
_MAIN_SLICE = 0.05
_OTHER_SLICE = 3600.0
# A wait that ends this late was suspended, so the runtime gets a moment to read the input that has arrived meanwhile.
_LATE = 0.05
_READING = 0.05
# How long the thread that relays a bell outlives its event loop, in seconds.
_RELAY_SLICE = 0.25


def _timed_out() -> Timeout:
    return Timeout("the wait has timed out", "timeout")


def deadline_of(timeout: float | timedelta | None) -> float:
    if isinstance(timeout, timedelta):
        timeout = timeout.total_seconds()
    return math.inf if timeout is None else time.monotonic() + timeout


def until(deadline: float, error: Callable[[], Timeout] = _timed_out) -> Iterator[float]:
    """Yields the time that remains, at least once, and then raises."""
    yield deadline - time.monotonic()
    while (remaining := deadline - time.monotonic()) > 0:
        yield remaining
    raise error()


def waits_of(limit: Limit) -> Iterator[float]:
    return until(deadline_of(limit)) if limit is None or not isinstance(limit, Iterator) else limit


def _was_suspended(deadline: float) -> bool:
    return time.monotonic() >= deadline + _LATE


def wait_in_slices(wait: Callable[[float], bool], timeout: float | None) -> bool:
    """Repeats `wait` until it succeeds or `timeout` has passed, so that Ctrl-C ends it whichever thread gets the signal."""
    deadline = deadline_of(timeout)
    longest = _MAIN_SLICE if threading.current_thread() is threading.main_thread() else _OTHER_SLICE
    while not wait(min(longest, deadline - time.monotonic())):
        if time.monotonic() >= deadline:
            return _was_suspended(deadline) and wait(_READING)
    return True


class Operation(Generic[T]):
    """An operation in progress. Giving up on it cancels it."""

    __slots__ = ("_pending", "_read")

    def __init__(self, pending: _native.Pending, read: Callable[[Any], T]) -> None:
        self._pending = pending
        self._read = read

    def poll(self, timeout: float | None = 0) -> bool:
        """Blocks for up to `timeout` seconds, and returns whether it has ended."""
        return wait_in_slices(self._pending.wait, timeout)

    async def poll_async(self, timeout: float | None = None) -> bool:
        """As `poll`, without blocking the event loop."""
        if not self._pending.wait(0):
            bell, deadline = _Bell.of(asyncio.get_running_loop()), deadline_of(timeout)
            await bell.wait(self._pending, deadline - time.monotonic())
            if _was_suspended(deadline) and not self._pending.wait(0):
                await bell.wait(self._pending, _READING)
        return self._pending.wait(0)

    def finish(self, waits: Iterator[float]) -> None:
        """Blocks until it has ended or `waits` raises, which does not cancel it."""
        while not self.poll(next(waits)):
            pass

    async def finish_async(self, waits: Iterator[float]) -> None:
        while not await self.poll_async(next(waits)):
            pass

    def get(self) -> T:
        return self._read(self._pending.get())

    def cancel(self) -> None:
        self._pending.cancel()

    def wait(self, timeout: Limit = None) -> T:
        try:
            self.finish(waits_of(timeout))
        except BaseException:
            self.cancel()
            raise
        return self.get()

    async def wait_async(self, timeout: Limit = None) -> T:
        try:
            await self.finish_async(waits_of(timeout))
        except BaseException:
            self.cancel()
            raise
        return self.get()

    def __await__(self) -> Generator[Any, None, T]:
        return self.wait_async().__await__()


def ignore(_: object) -> None:
    """Reads the outcome of an operation that has none."""


class Reader(Generic[T]):
    """Reads a native stream, with `None` at its end. Giving up a wait loses no item, and each goes to one waiter."""

    def __init__(self, begin: Callable[[], _native.Pending], read: Callable[[Any], T]) -> None:
        self._begin: Callable[[], _native.Pending] | None = begin
        self._read = read
        self._lock = threading.RLock()
        self._next: Operation[T | None] | None = None

    @property
    def is_closed(self) -> bool:
        return self._begin is None

    def _current(self) -> Operation[T | None] | None:
        with self._lock:
            if self._next is None and self._begin is not None:
                read = self._read
                self._next = Operation(self._begin(), lambda item: None if item is None else read(item))
            return self._next

    def _claim(self, operation: Operation[T | None]) -> bool:
        with self._lock:
            if self._next is not operation:
                return False
            self._next = None
            return True

    def take(self, timeout: Limit = None) -> T | None:
        waits = waits_of(timeout)
        while operation := self._current():
            operation.finish(waits)
            if self._claim(operation):
                return operation.get()
        return None

    async def take_async(self, timeout: Limit = None) -> T | None:
        waits = waits_of(timeout)
        while operation := self._current():
            await operation.finish_async(waits)
            if self._claim(operation):
                return operation.get()
        return None

    def close(self) -> None:
        with self._lock:
            operation, self._next, self._begin = self._next, None, None
        if operation:
            operation.cancel()


class _Bell:
    """Wakes the waiters of one event loop. Only that loop holds it, and it holds them, so that no waiting task is collected."""

    _all: ClassVar["weakref.WeakValueDictionary[tuple[int, int], _Bell]"] = weakref.WeakValueDictionary()
    _tokens = itertools.count()

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._native = _native.Bell()
        self._waiters: dict[int, asyncio.Future[None]] = {}
        try:
            loop.add_reader(self._native.fileno(), self._ring)
        except NotImplementedError:
            # The default loop of Windows cannot watch a socket.
            threading.Thread(name="nacp-bell", target=self._relay, daemon=True).start()

    @classmethod
    def of(cls, loop: asyncio.AbstractEventLoop) -> "_Bell":
        key = (os.getpid(), id(loop))
        bell = cls._all.get(key)
        if bell is None:
            bell = cls._all[key] = cls(loop)
        return bell

    async def wait(self, pending: _native.Pending, timeout: float) -> None:
        token = next(self._tokens)
        if not pending.watch(self._native, token):
            return
        waiter = self._waiters[token] = self._loop.create_future()
        timer = None if timeout == math.inf else self._loop.call_later(timeout, self._wake, token)
        try:
            await waiter
        finally:
            del self._waiters[token]
            pending.unwatch(token)
            if timer:
                timer.cancel()

    def _wake(self, token: int) -> None:
        waiter = self._waiters.get(token)
        if waiter and not waiter.done():
            waiter.set_result(None)

    def _ring(self) -> None:
        # A forked child that continues the loop leaves the bell to its parent.
        with contextlib.suppress(Closed):
            for token in self._native.take():
                self._wake(token)

    def _relay(self) -> None:
        while not self._loop.is_closed():
            select.select([self._native], [], [], _RELAY_SLICE)
            for token in self._native.take():
                # The loop may have just been closed.
                with contextlib.suppress(RuntimeError):
                    self._loop.call_soon_threadsafe(self._wake, token)
