"""A supervised process, which imports the app once and runs one job at a time."""

import contextlib
import faulthandler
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
from typing import Any

from . import _logs, _native, _signals
from ._channel import Channel
from ._context import About
from ._errors import CLASSES, Closed, StartError, Timeout
from ._handlers import App, find, load, offers

# A wait for input is repeated, so that it does not hold up the job's other threads.
_RECEIVE_SLICE = 0.1
_numbers = itertools.count()


class _Supervisor:
    """The request of one job, which lives in the worker's process."""

    def __init__(self, channel: Channel) -> None:
        self._channel, self._pid = channel, os.getpid()
        self._asking, self._sending = threading.RLock(), threading.RLock()
        self._is_open = True
        self._inputs: deque[bytes] = deque()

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
        deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        while True:
            with self._asking:
                error, value = self._exchange(method, argument, min(_RECEIVE_SLICE, deadline - time.monotonic()))
            if error is None:
                return None if value is None else bytes(value)
            if CLASSES.get(error) is not Timeout or method != "receive" or time.monotonic() >= deadline:
                raise CLASSES.get(error, ValueError)(*value)
            time.sleep(0.001)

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


def _load(channel: Channel) -> App | None:
    spec, sys.path[:], level = channel.receive() or []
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
            ending = find(app, about).run(about, supervisor, argument)
            with contextlib.suppress(OSError, ValueError):
                sys.stdout.flush()
            supervisor.end(*ending)
