"""A worker's parts: its handlers' threads and processes, its connection, and its drain."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import os
import sys
import threading

from . import _logs, _native, _options
from ._context import About
from ._core import Core
from ._errors import Closed, ConnectError, Error, StartError
from ._handlers import App, Offer, load, offers
from ._loop import Loop
from ._options import Duration, WorkOptions, check_names, millis, seconds
from ._processes import Limits, Processes
from ._runners import Tasks, Threads
from ._waiting import Operation, ignore
from ._watchdog import Watchdog

_ABILITY_THREADS = 32

# How long a drain waits for the last checkpoints and results, after the handlers' own time.
_COMMIT_TIME = 5.0


def _limits(options: WorkOptions) -> Limits:
    jobs, memory = options.get("max_jobs_per_process"), options.get("max_memory_per_process")
    for name, limit in [("max_jobs_per_process", jobs), ("max_memory_per_process", memory)]:
        if limit is not None and not isinstance(limit, int | float):
            raise TypeError(f"{name} must be a number, not {limit!r}")
        if limit is not None and not limit >= 1:
            raise ValueError(f"{name} must be at least 1")
    return Limits(seconds(options.get("kill_after", 10)), jobs, memory)


class Service:
    """Loads the app, which blocks. `start` and `serve` follow."""

    def __init__(self, app: App | str, target: str | None, options: WorkOptions) -> None:
        check_names(options, WorkOptions)
        self._target, self._options, self._pid = target, options, os.getpid()
        self._threads, count = options.get("threads", 1), options.get("processes", 0)
        self._limits = _limits(options)
        if self._threads < 1 or count < 0:
            raise ValueError("threads must be at least 1, and processes must not be negative")
        if count and sys.platform == "win32":
            raise ValueError("processes are not supported on Windows: use threads, or start several workers")
        if count and not isinstance(app, str):
            raise TypeError('with processes, pass the app as "module:attribute", so that they can import it')
        if not target and not options.get("listen"):
            raise ValueError("a worker needs a target or an address to listen on")
        self.error: Error | None = None
        self.has_ended = threading.Event()
        self._is_closing = False
        self.core = Core()
        self._inboxes: dict[str, tuple[_native.Inbox, int]] = {}
        self._loop: Loop | None = None
        self._processes = Processes(app, count, self._limits) if isinstance(app, str) and count else None
        try:
            # A model that the module loads should not also take memory here.
            if self._processes and all(self._runner(it) == "processes" for it in self._processes.offers):
                self._app, self._offers = App(), self._processes.offers
            else:
                self._app = load(app) if isinstance(app, str) else app
                self._offers = offers(self._app)
            self._check_offers(app)
        except BaseException:
            self.stop()
            raise
        # `dictConfig` and `fileConfig` disable every logger that exists.
        _logs.LOGGER.disabled = False

    def _check_offers(self, app: App | str) -> None:
        # A program may listen only to publish events.
        if not self._offers and (isinstance(app, str) or not self._options.get("listen")):
            name = app if isinstance(app, str) else "the app"
            raise StartError(f"{name} has no handlers: import the modules that register them", "module")
        has_limit = self._limits.max_jobs or self._limits.max_memory
        if has_limit and not any(self._runner(it) == "processes" for it in self._offers):
            raise ValueError("a limit per process applies only to `def` jobs in processes, and this worker has none")

    def _runner(self, offer: Offer) -> str:
        if offer.is_async:
            return "loop"
        if offer.is_job:
            return "processes" if self._processes else "jobs"
        return "abilities"

    def start(self) -> Operation[None]:
        handlers = []
        for offer in self._offers:
            runner = self._runner(offer)
            shared = self._options["processes"] if runner == "processes" else None
            slots = offer.concurrency or shared or self._threads
            inbox, total = self._inboxes.get(runner) or (self.core.node.inbox(shared), 0)
            self._inboxes[runner] = inbox, total + slots
            handlers.append((offer.name, offer.description, slots if offer.is_job else None, inbox))
        # Callers must find a restarted listener under the same id. A hub's workers must differ.
        name = "worker" if self._options.get("listen") and not self._target else "worker/"
        if self._options.get("store") and self._target and not self._options.get("name"):
            raise ValueError("a worker with a store needs a name, under which its callers find it after a restart")
        return self.core.start(_options.settings(self._options, name), handlers)

    def serve(self, loop: asyncio.AbstractEventLoop | None) -> Operation[str] | None:
        """Runs the handlers, the `async def` ones in `loop` or else in a thread. Returns the first connection to wait for."""
        # Without its loop, the worker would hold jobs that nothing runs.
        self._loop = Loop(loop, self._stop_in_background if loop else self._fail_without_loop)
        for runner, (inbox, slots) in self._inboxes.items():
            if runner == "processes" and self._processes:
                self._processes.serve(inbox, self._fail, self._is_from_hub)
            elif runner == "loop":
                Tasks(self._app, inbox, self._loop, self._watchdog(runner, slots, self._loop))
            else:
                limit = slots if runner == "jobs" else _ABILITY_THREADS
                Threads(self._app, inbox, limit, self._loop, self._watchdog(runner, limit, None))
        if self._target and not self._options.get("keep_trying"):
            return self.core.connect(self._target, False, self._options.get("forever", False))
        return None

    def needs_drain(self) -> bool:
        """Starts no more jobs, and returns whether some may have begun, which they can before the first connection is reported.

        Only a drain hands them back. It is skipped otherwise, because it gives a peer that is silent 1 s to close.
        """
        if self._loop is None:
            return False
        self.finish_jobs(0).wait()
        return bool(self._options.get("store") or self.core.links())

    def _watchdog(self, runner: str, slots: int, loop: Loop | None) -> Watchdog:
        watchdog = Watchdog(self._limits.kill_after, slots, self._fail, loop)
        if any(it.is_job and self._runner(it) == runner for it in self._offers):
            _logs.start_thread("watchdog", functools.partial(watchdog.watch, self.has_ended))
        return watchdog

    def _fail_without_loop(self) -> None:
        self._fail(Closed("a handler has cancelled the tasks of the worker's event loop", "terminated"))

    def _is_from_hub(self, call: _native.Call) -> bool:
        about = About(*call.about())
        return about.key is not None and about.caller == self.core.to

    def stay_connected(self) -> None:
        if self._target:
            _logs.start_thread("connection", lambda: self._maintain(str(self._target)))

    def _maintain(self, target: str) -> None:
        """The library stops reconnecting after a refusal that is final. Dialling again brings that to light."""
        forever = self._options.get("forever", False)
        with contextlib.suppress(Closed):
            changes = self.core.watch_links()
            while not self._is_closing:
                try:
                    peer = self.core.connect(target, True, forever).wait()
                except (ConnectError, ValueError) as error:
                    return self._fail(error if isinstance(error, Error) else ConnectError(str(error), "target"))
                self._report_connection(peer)
                if forever:
                    return
                while any(it.app == peer and it.state == "online" for it in self.core.links()):
                    if changes.take() is None:
                        return
                self.has_ended.wait(0.2)

    def _report_connection(self, peer: str) -> None:
        _logs.report(logging.INFO, f"{self.core.name} is connected to {peer}")
        for link in self.core.links():
            unknown = [it.name for it in self._offers if it.is_job and it.name not in link.jobs]
            if link.app == peer and link.jobs and unknown:
                _logs.report(logging.WARNING, f"{peer} has no queue for {unknown}; its job names are {link.jobs}")

    def _fail(self, error: Error) -> None:
        if not self._is_closing:
            self.error = error
            _logs.report(logging.ERROR, f"stopping the worker: {error}")
            self._stop_in_background()

    def _stop_in_background(self) -> None:
        _logs.start_thread("drain", self._drain_and_stop)

    def _drain_and_stop(self) -> None:
        with contextlib.suppress(Closed):
            self.drain().wait()
        self.stop()

    def finish_jobs(self, limit: Duration) -> Operation[None]:
        return Operation(self.core.node.finish_jobs(millis(limit) or 0), ignore)

    def drain(self) -> Operation[int]:
        """Returns the number of results that a hub has not confirmed."""
        self._is_closing = True
        if not self._offers:
            # A publisher has no handlers, whose time limit would cut its flush short.
            return Operation(self.core.node.terminate(), lambda _: 0)
        return self.core.drain(self._limits.kill_after + _COMMIT_TIME)

    def stop(self) -> None:
        if self._pid != os.getpid():
            return
        self._is_closing = True
        self.core.node.stop()
        if self._loop:
            self._loop.close()
        if self._processes:
            self._processes.stop()
        self.has_ended.set()
