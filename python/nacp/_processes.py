"""Runs `def` jobs in supervised processes. The connections stay in this one, so a crash there concerns one job."""

import contextlib
import functools
import logging
import math
import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from . import _logs, _native, _signals
from ._context import NativeBackend
from ._endings import Ending, finish
from ._errors import Closed, Error, Interrupted, StartError, Timeout
from ._process import EXIT_TIME, INTERVAL, Launch, Process
from ._waiting import Operation, Reader, ignore

# For so many seconds, jobs simply wait for a process that replaces one that has died.
_QUICK_START = 0.5

# A planned replacement counts as hanging after so many seconds, plus twice its predecessor's start. Jobs wait until then, since
# handing one back uses up an attempt number, and the hub then sends nothing until its next tick.
_PLANNED_START = 30.0

# Seconds for a replaced process to run its `atexit` functions, which may upload logs or metrics.
_PLANNED_EXIT = 30.0

# So many failed starts in a row end the worker, so that it does not hold jobs that it cannot run.
_MAX_STARTS = 4

_CanHandBack = Callable[[_native.Call], bool]


@dataclass(frozen=True)
class Limits:
    """When a process is killed during a job, or replaced after one."""

    kill_after: float
    max_jobs: int | None
    max_memory: int | None

    def reached_by(self, process: Process) -> str | None:
        if self.max_jobs and process.jobs >= self.max_jobs:
            return f"has reached its limit of {self.max_jobs} jobs"
        if self.max_memory and (memory := process.memory()) > self.max_memory:
            return f"uses {memory / 2**20:.0f} MiB, and its limit is {self.max_memory / 2**20:.0f} MiB"
        return None


class Processes:
    """Starts the processes, and raises `StartError` unless each can load the app."""

    def __init__(self, spec: str, count: int, limits: Limits) -> None:
        self._limits, launch = limits, Launch(spec)
        self._is_stopped = threading.Event()
        self._threads: list[threading.Thread] = []
        self._first: list[Process] = []
        try:
            self._first.extend(Process(launch, index) for index in range(count))
            self.offers = [process.ready() for process in self._first][-1]
        except BaseException:
            self.stop()
            raise

    def serve(self, inbox: _native.Inbox, fail: Callable[[Error], None], can_hand_back: _CanHandBack) -> None:
        calls = _Calls(inbox, can_hand_back)
        while self._first:
            slot = _Slot(self._first.pop(), calls, self._limits, self._is_stopped)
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
        #: When a process was last free for a job.
        self._last_free = -math.inf

    def take(self) -> _native.Call | None:
        self._last_free = time.monotonic()
        with contextlib.suppress(IndexError):
            return self._deferred.popleft()
        with contextlib.suppress(Timeout):
            return self._inbox.take(_QUICK_START / 2)
        return None

    def defer(self, call: _native.Call) -> None:
        """A hub gets its job back, since it would count the wait towards the attempt's timeout."""
        if self._can_hand_back(call):
            call.fail("unavailable", "the worker is starting a process")
        else:
            self._deferred.append(call)

    def defer_waiting(self) -> None:
        """Leaves the jobs to other processes that keep taking some, since a hub sends none for a while after a refusal."""
        if time.monotonic() - self._last_free < _QUICK_START:
            return
        with contextlib.suppress(Timeout):
            while call := self._inbox.take(0):
                self.defer(call)

    def refuse_deferred(self, error: Error) -> None:
        with contextlib.suppress(IndexError, Closed):
            while True:
                self._deferred.popleft().fail("unavailable", str(error))


class _Slot:
    """Keeps one process alive, and passes it one job at a time."""

    def __init__(self, process: Process, calls: _Calls, limits: Limits, is_stopped: threading.Event) -> None:
        self._process, self._limits, self._is_stopped = process, limits, is_stopped
        self._calls, self._is_idle, self._false_starts = calls, True, 0

    def run(self, fail: Callable[[Error], None]) -> None:
        try:
            while True:
                try:
                    self._process.check()
                    if (call := self._calls.take()) and self._begin(call):
                        started = time.monotonic()
                        finish(call, _signals.judge(self._run(call), started))
                        if self._is_idle and (reason := self._limits.reached_by(self._process)):
                            _logs.report(logging.INFO, f"process {self._process.index} {reason}; replacing it")
                            self._restart(_PLANNED_START + 2 * self._process.load_time)
                except ConnectionError:
                    _logs.report(logging.WARNING, f"a process {self._process.end(EXIT_TIME)}; starting another")
                    self._restart(_QUICK_START)
        except Closed:
            pass
        except StartError as error:
            self._calls.refuse_deferred(error)
            fail(error)
        finally:
            self._process.end(EXIT_TIME if self._is_idle else 0)

    def _check_stopped(self) -> None:
        if self._is_stopped.is_set():
            raise Closed

    def _restart(self, patience: float) -> None:
        deadline = time.monotonic() + patience

        def meanwhile() -> None:
            self._check_stopped()
            if time.monotonic() > deadline:
                self._calls.defer_waiting()

        # The old process frees its memory and its device before the new one needs them.
        self._process.end(_PLANNED_EXIT, meanwhile)
        self._is_idle = False
        for starts in range(1, _MAX_STARTS + 1):
            self._check_stopped()
            try:
                self._process = Process(self._process.launch, self._process.index)
                self._process.ready(meanwhile)
                self._is_idle = True
                return
            except (StartError, OSError) as error:
                self._process.end()
                deadline = min(deadline, time.monotonic())
                if starts == _MAX_STARTS:
                    raise StartError(f"cannot restart a process: {error}", "module") from None
                for _ in range(round(starts / INTERVAL)):
                    self._is_stopped.wait(INTERVAL)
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
        self._process.jobs += 1
        return True

    def _run(self, call: _native.Call) -> Ending:
        self._is_idle, backend = False, NativeBackend(call)
        try:
            ending = self._relay(backend)
        except ConnectionError:
            ending = "failed", f"the handler's process {self._process.end(EXIT_TIME)}"
        except _Overdue:
            self._process.end()
            ending = "failed", f"the handler was killed, since it had not stopped within {self._limits.kill_after:g} s"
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
                deadline = deadline or time.monotonic() + self._limits.kill_after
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
            while not operation.poll(INTERVAL):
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
