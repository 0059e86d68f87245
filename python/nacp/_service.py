"""A worker's parts: its handlers' threads and processes, its connection, and its drain."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import os
import threading

from . import _logs, _native, _options
from ._context import About
from ._core import Core, random_name
from ._errors import Closed, ConnectError, Error
from ._handlers import App, Offer, load, offers
from ._options import Duration, WorkOptions, check_names, millis, seconds
from ._processes import Processes
from ._runners import Threads, run_loop, serve_async
from ._waiting import Operation, ignore

_ABILITY_THREADS = 32

# How long a drain waits for the last checkpoints and results, after the handlers' own time.
_COMMIT_TIME = 5.0


class Service:
    """Loads the app, which blocks. `start` and `serve` follow."""

    def __init__(self, app: App | str, target: str | None, options: WorkOptions) -> None:
        check_names(options, WorkOptions)
        self._target, self._options, self._pid = target, options, os.getpid()
        self._threads, count = options.get("threads", 1), options.get("processes", 0)
        self._kill_after = seconds(options.get("kill_after", 10))
        if self._threads < 1 or count < 0:
            raise ValueError("threads must be at least 1, and processes must not be negative")
        if count and not isinstance(app, str):
            raise TypeError('with processes, pass the app as "module:attribute", so that they can import it')
        if not target and not options.get("listen"):
            raise ValueError("a worker needs a target or an address to listen on")
        self.error: Error | None = None
        self.has_ended = threading.Event()
        self._is_closing = False
        self.core = Core()
        self._inboxes: dict[str, tuple[_native.Inbox, int]] = {}
        self._processes = Processes(app, count, self._kill_after) if isinstance(app, str) and count else None
        try:
            # A model that the module loads should not also take memory here.
            if self._processes and all(self._runner(it) == "processes" for it in self._processes.offers):
                self._app, self._offers = App(), self._processes.offers
            else:
                self._app = load(app) if isinstance(app, str) else app
                self._offers = offers(self._app)
        except BaseException:
            self.stop()
            raise

    def _runner(self, offer: Offer) -> str:
        if offer.is_async:
            return "loop"
        if offer.is_job:
            return "processes" if self._processes else "jobs"
        return "abilities"

    def start(self) -> Operation[None]:
        handlers = []
        for offer in self._offers:
            runner, slots = self._runner(offer), offer.concurrency or self._threads
            if runner == "processes":
                slots = min(offer.concurrency or self._options["processes"], self._options["processes"])
            inbox, total = self._inboxes.get(runner) or (self.core.node.inbox(), 0)
            self._inboxes[runner] = inbox, total + slots
            handlers.append((offer.name, offer.description, slots if offer.is_job else None, inbox))
        # Callers must find a restarted listener under the same id. A hub's workers must differ.
        name = "worker" if self._options.get("listen") and not self._target else random_name("worker")
        if self._options.get("store") and self._target and not self._options.get("name"):
            raise ValueError("a worker with a store needs a name, under which its callers find it after a restart")
        return self.core.start(_options.settings(self._options, name), handlers)

    def serve(self, loop: asyncio.AbstractEventLoop | None) -> Operation[str] | None:
        """Runs the handlers, the `async def` ones in `loop` or else in a thread. Returns the first connection to wait for."""
        for runner, (inbox, slots) in self._inboxes.items():
            if runner == "processes" and self._processes:
                self._processes.serve(inbox, self._fail, self._is_from_hub)
            elif runner != "loop":
                Threads(self._app, inbox, slots if runner == "jobs" else _ABILITY_THREADS)
            elif loop:
                self._task = loop.create_task(serve_async(self._app, inbox))
                # Without its loop, the worker would hold jobs that nothing runs.
                self._task.add_done_callback(lambda _: _logs.start_thread("drain", self._drain_and_stop))
            else:
                _logs.start_thread("loop", functools.partial(self._run_loop, inbox))
        if self._target and not self._options.get("keep_trying"):
            return self.core.connect(self._target, False)
        return None

    def _run_loop(self, inbox: _native.Inbox) -> None:
        if run_loop(self._app, inbox):
            self._fail(Closed("a handler has cancelled the tasks of the worker's event loop", "terminated"))

    def _is_from_hub(self, call: _native.Call) -> bool:
        about = About(*call.about())
        return about.key is not None and about.caller == self.core.to

    def stay_connected(self) -> None:
        if self._target:
            _logs.start_thread("connection", lambda: self._maintain(str(self._target)))

    def _maintain(self, target: str) -> None:
        """The library stops reconnecting after a refusal that is final. Dialling again brings that to light."""
        with contextlib.suppress(Closed):
            changes = self.core.watch_links()
            while not self._is_closing:
                try:
                    peer = self.core.connect(target, True).wait()
                except (ConnectError, ValueError) as error:
                    return self._fail(error if isinstance(error, Error) else ConnectError(str(error), "target"))
                self._report_connection(peer)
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
        return self.core.drain(self._kill_after + _COMMIT_TIME)

    def stop(self) -> None:
        if self._pid != os.getpid():
            return
        self._is_closing = True
        self.core.node.stop()
        if self._processes:
            self._processes.stop()
        self.has_ended.set()
