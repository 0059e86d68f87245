"""Runs `def` jobs in supervised processes. The connections stay in this one, so a crash there concerns one job."""

import contextlib
import functools
import logging
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import Any

from . import _logs, _native, _signals
from ._channel import Channel
from ._context import NativeBackend
from ._errors import Closed, Error, Interrupted, StartError, Timeout
from ._handlers import Ending, Offer, finish
from ._waiting import Operation, Reader, ignore

# Seconds between two looks at a process, and for it to exit once it has no more work.
_INTERVAL = 0.1
_EXIT_TIME = 2.0

# For so many seconds, jobs simply wait for a process that replaces another.
_QUICK_START = 0.5

# So many failed starts in a row end the worker, so that it does not hold jobs that it cannot run.
_MAX_STARTS = 4

_CanHandBack = Callable[[_native.Call], bool]


class _Process:
    def __init__(self, spec: str) -> None:
        ours, theirs = socket.socketpair()
        with theirs:
            code = "from nacp._child import main; main()"
            # Its own session keeps a terminal's Ctrl-C from it, and lets a kill include what it has started.
            self._process = subprocess.Popen(
                [sys.executable, "-c", code, str(theirs.fileno()), str(os.getpid())],
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                start_new_session=True,
            )
        self.channel = Channel(ours)
        self._spec, self._is_ended = spec, False
        self.channel.send(spec, [os.fspath(it) for it in sys.path], logging.root.level)

    def check(self) -> None:
        """What it has forked can keep its socket open after its death."""
        if self._process.poll() is not None:
            raise ConnectionResetError

    def receive(self, meanwhile: Callable[[], None]) -> list[Any]:
        while True:
            is_dead = self._process.poll() is not None
            message = self.channel.receive(_INTERVAL)
            if message is None and is_dead:
                raise ConnectionResetError
            meanwhile()
            if message is not None:
                return message

    def ready(self, meanwhile: Callable[[], None] = lambda: None) -> list[Offer]:
        try:
            kind, value = self.receive(meanwhile)
        except ConnectionError:
            kind, value = "error", f"while loading {self._spec}, the process {self.end(_EXIT_TIME)}"
        if kind == "error":
            raise StartError(value, "module")
        return [Offer(*offer) for offer in value]

    def end(self, patience: float = 0) -> str:
        """Ends it and its descendants, and says how it has ended."""
        if not self._is_ended:
            self._is_ended = True
            self.channel.close()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(patience)
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._process.pid, signal.SIGKILL)
        code = self._process.wait()
        return f"exited with code {code}" if code >= 0 else f"was ended by signal {-code} ({signal.strsignal(-code)})"


class Processes:
    """Starts the processes, and raises `StartError` unless each can load the app."""

    def __init__(self, spec: str, count: int, kill_after: float) -> None:
        self._spec, self._kill_after = spec, kill_after
        self._is_stopped = threading.Event()
        self._threads: list[threading.Thread] = []
        self._first: list[_Process] = []
        try:
            self._first.extend(_Process(spec) for _ in range(count))
            self.offers = [process.ready() for process in self._first][-1]
        except BaseException:
            self.stop()
            raise

    def serve(self, inbox: _native.Inbox, fail: Callable[[Error], None], can_hand_back: _CanHandBack) -> None:
        calls = _Calls(inbox, can_hand_back)
        while self._first:
            slot = _Slot(self._spec, self._first.pop(), calls, self._kill_after, self._is_stopped)
            if thread := _logs.start_thread("supervisor", functools.partial(slot.run, fail)):
                self._threads.append(thread)

    def stop(self) -> None:
        self._is_stopped.set()
        for process in self._first:
            process.end()
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join()


class _Calls:
    """The jobs that wait for a process."""

    def __init__(self, inbox: _native.Inbox, can_hand_back: _CanHandBack) -> None:
        self._inbox: Reader[_native.Call] = Reader(inbox.next, lambda call: call)
        self._can_hand_back = can_hand_back
        self._deferred: deque[_native.Call] = deque()

    def take(self) -> _native.Call | None:
        with contextlib.suppress(IndexError):
            return self._deferred.popleft()
        with contextlib.suppress(Timeout):
            return self._inbox.take(_INTERVAL * 5)
        return None

    def defer(self, call: _native.Call) -> None:
        """A hub gets its job back, since it would count the wait towards the attempt's timeout."""
        if self._can_hand_back(call):
            call.fail("unavailable", "the worker is starting a process")
        else:
            self._deferred.append(call)

    def defer_waiting(self) -> None:
        with contextlib.suppress(Timeout):
            while call := self._inbox.take(0):
                self.defer(call)

    def refuse_deferred(self, error: Error) -> None:
        with contextlib.suppress(IndexError, Closed):
            while True:
                self._deferred.popleft().fail("unavailable", str(error))


class _Slot:
    """Keeps one process alive, and passes it one job at a time."""

    def __init__(
        self, spec: str, process: _Process, calls: _Calls, kill_after: float, is_stopped: threading.Event
    ) -> None:
        self._spec, self._process, self._kill_after, self._is_stopped = spec, process, kill_after, is_stopped
        self._calls, self._is_idle, self._false_starts = calls, True, 0

    def run(self, fail: Callable[[Error], None]) -> None:
        try:
            while True:
                try:
                    self._process.check()
                    if (call := self._calls.take()) and self._begin(call):
                        started = time.monotonic()
                        finish(call, _signals.judge(self._run(call), started))
                except ConnectionError:
                    self._restart()
        except Closed:
            pass
        except StartError as error:
            self._calls.refuse_deferred(error)
            fail(error)
        finally:
            self._process.end(_EXIT_TIME if self._is_idle else 0)

    def _check_stopped(self) -> None:
        if self._is_stopped.is_set():
            raise Closed

    def _restart(self) -> None:
        _logs.report(logging.WARNING, f"a process {self._process.end(_EXIT_TIME)}; starting another")
        self._is_idle, patience = False, time.monotonic() + _QUICK_START

        def meanwhile() -> None:
            self._check_stopped()
            if time.monotonic() > patience:
                self._calls.defer_waiting()

        for starts in range(1, _MAX_STARTS + 1):
            self._check_stopped()
            try:
                self._process = _Process(self._spec)
                self._process.ready(meanwhile)
                self._is_idle = True
                return
            except (StartError, OSError) as error:
                self._process.end()
                if starts == _MAX_STARTS:
                    raise StartError(f"cannot restart a process: {error}", "module") from None
                for _ in range(round(starts / _INTERVAL)):
                    self._is_stopped.wait(_INTERVAL)
                    meanwhile()

    def _begin(self, call: _native.Call) -> bool:
        try:
            call.check()
            self._process.channel.send(call.about(), call.argument())
            self._process.receive(self._check_stopped)
        except Interrupted as reason:
            call.fail("failed", str(reason))
            return False
        except ConnectionError:
            # A process that has died before it took the job is not the job's fault.
            self._false_starts += 1
            if self._false_starts % _MAX_STARTS:
                self._calls.defer(call)
            else:
                call.fail("failed", "each process has died before it could start the job")
            raise
        self._false_starts = 0
        return True

    def _run(self, call: _native.Call) -> Ending:
        self._is_idle, backend = False, NativeBackend(call)
        try:
            ending = self._relay(backend)
        except ConnectionError:
            ending = "failed", f"the handler's process {self._process.end(_EXIT_TIME)}"
        except _Overdue:
            self._process.end()
            ending = "failed", f"the handler was killed, since it had not stopped within {self._kill_after:g} s"
        except (TypeError, ValueError) as error:
            self._process.end()
            ending = "failed", f"the handler's process has sent an invalid request: {error}"
        else:
            self._is_idle = True
            return ending
        finally:
            backend.inputs.close()
        call.log(f"{ending[1]}\n")
        return ending

    def _relay(self, backend: NativeBackend) -> Ending:
        deadline: float | None = None

        def supervise() -> None:
            nonlocal deadline
            self._check_stopped()
            try:
                backend.call.check()
            except Interrupted:
                deadline = deadline or time.monotonic() + self._kill_after
                if time.monotonic() > deadline:
                    raise _Overdue from None

        while True:
            method, *arguments = self._process.receive(supervise)
            if method == "end":
                return arguments[0], arguments[1]
            if method == "ask":
                number, *question = arguments
                self._process.channel.send(number, question[0], *self._answer(backend, supervise, *question))
            else:
                backend.send(method, *arguments)

    def _answer(
        self, backend: NativeBackend, supervise: Callable[[], None], method: str, argument: bytes | None, timeout: float
    ) -> tuple[str | None, object]:
        try:
            if method not in ("checkpoint", "part", "pause_point"):
                return None, backend.ask(method, argument, timeout)
            # A job can be paused for hours, and its process may die meanwhile.
            operation = Operation(getattr(backend.call, method)(*([] if argument is None else [argument])), ignore)
            while not operation.poll(_INTERVAL):
                self._process.check()
                supervise()
            operation.get()
            return None, None
        except Closed:
            raise
        except (Error, Interrupted, ValueError) as error:
            return type(error).__name__, error.args


class _Overdue(Exception):
    """An interrupted handler has not stopped in time."""
