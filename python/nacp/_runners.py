"""Runs handlers in this process: `def` ones in threads, and `async def` ones in an event loop."""

import asyncio
import contextlib
import functools
import os
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from types import FrameType
from typing import Any

from . import _logs, _native, _signals
from ._context import About, NativeBackend
from ._endings import FAILURES, finish
from ._errors import Closed, Interrupted
from ._handlers import App, find
from ._loop import ENDING, Loop
from ._waiting import Operation
from ._watchdog import Run, Watchdog


def _is_wanted(call: _native.Call) -> bool:
    """Ends a request that was interrupted while it waited."""
    try:
        call.check()
    except Interrupted as reason:
        call.fail("failed", str(reason))
        return False
    return True


def _as_call(call: Any) -> _native.Call:
    assert isinstance(call, _native.Call)
    return call


class Threads:
    """Serves an inbox until the app ends. It starts a thread whenever none is idle, up to a limit."""

    def __init__(self, app: App, inbox: _native.Inbox, limit: int, loop: Loop, watchdog: Watchdog) -> None:
        self._app, self._inbox, self._loop, self._watchdog = app, inbox, loop, watchdog
        self._lock = threading.Lock()
        self._spare, self._idle = limit, 0
        self._grow()

    def _grow(self) -> None:
        if self._idle == 0 and self._spare > 0:
            self._spare, self._idle = self._spare - 1, 1
            if not _logs.start_thread("handler", self._run):
                self._spare, self._idle = self._spare + 1, 0

    def _replace(self) -> None:
        with self._lock:
            self._spare += 1
            self._grow()

    def _run(self) -> None:
        with contextlib.suppress(Closed):
            while self._serve(Operation(self._inbox.next(), _as_call).wait()):
                pass

    def _serve(self, call: _native.Call) -> bool:
        """Returns `False` if another thread has replaced this one."""
        if not _is_wanted(call):
            return True
        with self._lock:
            self._idle -= 1
            self._grow()
        about, backend, started = About(*call.about()), NativeBackend(call), time.monotonic()
        run = Run(call, about, functools.partial(_locate_thread, threading.get_ident()), self._replace)
        self._watchdog.add(run)
        try:
            ending = find(self._app, about).run(about, backend, call.argument(), self._loop.wait)
        finally:
            is_in_time = self._watchdog.remove(run)
            backend.inputs.close()
        if is_in_time:
            ending = _signals.judge(ending, started) if about.is_job else ending
            with self._lock:
                self._idle += 1
            finish(call, ending)
        return is_in_time


class Tasks:
    """Serves an inbox until the app ends, with a task for each request."""

    def __init__(self, app: App, inbox: _native.Inbox, loop: Loop, watchdog: Watchdog) -> None:
        self._app, self._inbox, self._loop, self._watchdog = app, inbox, loop, watchdog
        loop.call_soon(lambda: loop.create_task(self._run()))

    async def _run(self) -> None:
        try:
            with contextlib.suppress(Closed):
                while True:
                    self._loop.create_task(self._serve(await Operation(self._inbox.next(), _as_call)))
        finally:
            self._loop.close()

    async def _serve(self, call: _native.Call) -> None:
        task = asyncio.current_task()
        with contextlib.suppress(Closed):
            if not task or not _is_wanted(call):
                return
            about, backend, started = About(*call.about()), NativeBackend(call), time.monotonic()
            run = Run(
                call,
                about,
                functools.partial(_locate_task, task, threading.get_ident()),
                functools.partial(_cancel_again, task),
            )
            self._watchdog.add(run)
            try:
                ending = await find(self._app, about).run_async(about, backend, call.argument())
            finally:
                self._watchdog.remove(run)
                backend.inputs.close()
            if about.is_job and ending[0] in FAILURES:
                # Even without a wait, this lets the loop notice that every task is being cancelled.
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(_signals.doubt(ending, started))
                ending = ("handed-back", ENDING) if self._loop.has_ended else _signals.excuse(ending)
            finish(call, ending)


def _cancel_again(task: asyncio.Task[Any]) -> None:
    with contextlib.suppress(RuntimeError):
        task.get_loop().call_soon_threadsafe(task.cancel)


def _describe(frames: Iterator[FrameType]) -> str:
    """Leaves out what has called the handler."""
    stack = traceback.StackSummary.extract((frame, frame.f_lineno) for frame in frames)
    callers = [index for index, it in enumerate(stack) if os.path.basename(it.filename) == "_handlers.py"]
    return "".join(traceback.format_list(stack[callers[-1] + 1 if callers else 0 :]))


def _locate_thread(ident: int) -> str:
    frame = sys._current_frames().get(ident)
    return _describe(reversed([it for it, _ in traceback.walk_stack(frame)])) if frame else ""


def _locate_task(task: asyncio.Task[Any], ident: int) -> str:
    def awaited(coroutine: Any) -> Iterator[FrameType]:
        while frame := getattr(coroutine, "cr_frame", None):
            yield frame
            coroutine = coroutine.cr_await

    # From any other thread, this is called only if the loop is blocked, and the culprit is then on the stack of its thread.
    return _describe(awaited(task.get_coro())) if ident == threading.get_ident() else _locate_thread(ident)
