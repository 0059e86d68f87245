"""Runs handlers in this process: `def` ones in threads, and `async def` ones in an event loop."""

import asyncio
import contextlib
import threading
import time
from typing import Any

from . import _logs, _native, _signals
from ._context import About, NativeBackend
from ._errors import Closed, Interrupted
from ._handlers import App, find, finish
from ._waiting import Operation, ignore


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

    def __init__(self, app: App, inbox: _native.Inbox, limit: int) -> None:
        self._app, self._inbox = app, inbox
        self._lock = threading.Lock()
        self._spare, self._idle = limit, 0
        self._grow()

    def _grow(self) -> None:
        if self._idle == 0 and self._spare > 0:
            self._spare, self._idle = self._spare - 1, 1
            if not _logs.start_thread("handler", self._run):
                self._spare, self._idle = self._spare + 1, 0

    def _run(self) -> None:
        with contextlib.suppress(Closed):
            while True:
                self._serve(Operation(self._inbox.next(), _as_call).wait())

    def _serve(self, call: _native.Call) -> None:
        if not _is_wanted(call):
            return
        with self._lock:
            self._idle -= 1
            self._grow()
        about, backend = About(*call.about()), NativeBackend(call)
        started = time.monotonic()
        ending = find(self._app, about).run(about, backend, call.argument())
        ending = _signals.judge(ending, started) if about.is_job else ending
        backend.inputs.close()
        with self._lock:
            self._idle += 1
        finish(call, ending)


def run_loop(app: App, inbox: _native.Inbox) -> bool:
    """Serves an inbox in a new event loop. Returns whether a handler has cancelled that."""
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        asyncio.set_event_loop(loop)
        server = loop.create_task(serve_async(app, inbox))
        server.add_done_callback(lambda _: loop.stop())
        while not server.done():
            # A task that raises one of these also leaves the loop. Its waiters get it as usual.
            with contextlib.suppress(SystemExit, KeyboardInterrupt):
                loop.run_forever()
        return server.cancelled()


async def serve_async(app: App, inbox: _native.Inbox) -> None:
    """Serves an inbox until the app ends, with a task for each request."""
    tasks: set[asyncio.Task[None]] = set()
    has_ended = asyncio.Event()
    try:
        with contextlib.suppress(Closed):
            while True:
                task = asyncio.create_task(_serve(app, await Operation(inbox.next(), _as_call), has_ended))
                tasks.add(task)
                task.add_done_callback(tasks.discard)
    finally:
        has_ended.set()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _serve(app: App, call: _native.Call, has_ended: asyncio.Event) -> None:
    if not _is_wanted(call):
        return
    about, backend, own = About(*call.about()), NativeBackend(call), asyncio.current_task()

    async def cancel_when_interrupted() -> None:
        with contextlib.suppress(Interrupted, Closed):
            await Operation(call.interrupted(), ignore)
        if own:
            own.cancel()
        backend.cancelled.set()

    watcher = asyncio.create_task(cancel_when_interrupted())
    try:
        with contextlib.suppress(Closed):
            started = time.monotonic()
            ending = await find(app, about).run_async(about, backend, call.argument())
            if about.is_job and ending[0] == "failed":
                # Even without a wait, this lets `serve_async` notice that the loop is cancelling every task.
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(_signals.doubt(ending, started))
                is_ending = has_ended.is_set()
                ending = ("unavailable", "the worker's event loop is ending") if is_ending else _signals.excuse(ending)
            finish(call, ending)
    finally:
        watcher.cancel()
        backend.cancelled.set()
        backend.inputs.close()
