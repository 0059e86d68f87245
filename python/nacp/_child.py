"""A supervised process, which imports the app once and runs one job at a time."""

import asyncio
import atexit
import contextlib
import faulthandler
import functools
import itertools
import logging
import os
import signal
import socket
import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Coroutine
from typing import Any

from . import _logs, _native, _signals
from ._channel import Channel
from ._context import About
from ._errors import CLASSES, Closed, StartError, Timeout
from ._handlers import App, find, load, offers
from ._loop import run_until_done
from ._process import EXIT_TIME
from ._waiting import deadline_of

# A wait for input is repeated, so that it does not hold up the job's other threads.
_RECEIVE_SLICE = 0.1
# Seconds between a coroutine's looks for input.
_RECEIVE_INTERVAL = 0.02
_numbers = itertools.count()


class _Supervisor:
    """The request of one job, which lives in the worker's process."""

    def __init__(self, channel: Channel) -> None:
        self._channel, self._pid = channel, os.getpid()
        self._asking, self._sending = threading.RLock(), threading.RLock()
        self._is_open = True
        self._inputs: deque[bytes] = deque()
        self.cancelled = asyncio.Event()

    def _check_process(self) -> None:
        if self._pid != os.getpid():
            raise Closed("this context belongs to the process before the fork", "forked")

    def send(self, method: str, *arguments: object) -> None:
        self._check_process()
        with self._sending:
            # A thread that has outlived its job must not write to the next one.
            if not self._is_open:
                raise Closed("the job has ended", "terminated")
            self._channel.send(method, *arguments)

    def ask(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        self._check_process()
        deadline = deadline_of(timeout)
        while True:
            with self._asking:
                error, value = self._exchange(method, argument, min(_RECEIVE_SLICE, deadline - time.monotonic()))
            if error is None:
                return None if value is None else bytes(value)
            if CLASSES.get(error) is not Timeout or method != "receive" or time.monotonic() >= deadline:
                raise CLASSES.get(error, ValueError)(*value)
            time.sleep(0.001)

    async def ask_async(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        deadline = deadline_of(timeout)
        while method == "interrupted":
            await asyncio.sleep(_RECEIVE_SLICE)
            await asyncio.to_thread(self.ask, "check")
        while method == "receive":
            # Not in a thread, which would lose an input if this is cancelled.
            if self._asking.acquire(blocking=False):
                try:
                    with contextlib.suppress(Timeout):
                        return self.ask(method, timeout=0)
                finally:
                    self._asking.release()
            if time.monotonic() >= deadline:
                raise Timeout("the wait has timed out", "timeout")
            await asyncio.sleep(_RECEIVE_INTERVAL)
        return await asyncio.to_thread(self.ask, method, argument)

    def _exchange(self, method: str, argument: bytes | None, timeout: float) -> tuple[Any, Any]:
        """A signal handler that raises leaves a reply unread, and that may hold an input."""
        if method == "receive" and self._inputs:
            return None, self._inputs.popleft()
        number = next(_numbers)
        self.send("ask", number, method, argument, timeout)
        while True:
            answered, asked, error, value = self._channel.receive() or []
            if asked == "receive" and error is None and value is not None:
                self._inputs.append(value)
            if answered == number:
                return (None, self._inputs.popleft()) if method == "receive" and self._inputs else (error, value)

    def end(self, kind: str, value: object) -> None:
        with self._asking, self._sending:
            self.send("end", kind, value)
            self._is_open = False


# It outlives each job, as the module's locks and connection pools do.
_event_loop = functools.cache(asyncio.new_event_loop)


def _wait(coroutine: Coroutine[Any, Any, Any]) -> Any:
    task = _event_loop().create_task(coroutine)
    run_until_done(task)
    return task.result()


def _load(channel: Channel) -> App | None:
    spec, sys.path[:], level = channel.receive() or []
    _logs.own_output(level)
    try:
        app = load(spec)
        logging.basicConfig(level=level, format=_logs.FORMAT)
        channel.send("ready", offers(app))
    except StartError as error:
        channel.send("error", str(error))
    except Exception:
        channel.send("error", f"cannot load {spec}:\n{traceback.format_exc().strip()}")
    else:
        return app
    return None


def _limit_wait_for_threads() -> None:
    """Python joins threads before it runs `atexit`, so an endless one would use up the time that is meant for those functions."""
    timer = threading.Timer(EXIT_TIME, os._exit, [1])
    timer.daemon = True
    timer.start()
    # The latest function runs first.
    atexit.register(timer.cancel)


def main() -> None:
    descriptor, parent = map(int, sys.argv[1:])
    del sys.argv[1:]
    _native.end_with_parent(parent)
    faulthandler.enable()
    # A service manager signals every process, but the worker decides when a job stops.
    _signals.catch([signal.SIGTERM, signal.SIGHUP], lambda: None)
    os.set_inheritable(descriptor, False)
    channel = Channel(socket.socket(fileno=descriptor))
    with contextlib.suppress(ConnectionError), contextlib.closing(channel):
        app = _load(channel)
        while app:
            fields, argument, *is_reply = channel.receive() or []
            if is_reply:
                continue
            about, supervisor = About(*fields), _Supervisor(channel)
            channel.send("started")
            supervisor.end(*find(app, about).run(about, supervisor, argument, _wait))
    _limit_wait_for_threads()
