"""Finds the jobs and events that an app has taken, and that no peer has confirmed when it ends."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import math
import os
import threading
import time
import weakref
from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

from . import _exit_status, _native
from ._errors import Aborted, Closed, Error, Failed, Undelivered
from ._logs import LOGGER
from ._values import decode
from ._waiting import Operation, ignore

# How long the end of an app waits for acceptances, as the library does for keyed jobs.
_ACCEPTING = 2.0
# Bounds the waits for steps that need no peer.
_LOCAL = 2.0
# The most jobs or apps that an error names.
_NAMED = 5


class _Entry(NamedTuple):
    name: str
    #: Ends with whether the job was accepted before it ended.
    acceptance: Operation[bool]
    claim: _native.Claim

    def unread(self) -> _native.Job | None:
        """Returns the job if it has ended unaccepted and its holder does not know how. The library reports a dropped one."""
        job = self.claim.job()
        return job if job and not self.acceptance.get() and not job.is_read else None

    def is_accepted(self) -> bool:
        with contextlib.suppress(Closed):
            return self.acceptance.poll() and self.acceptance.get()
        return False

    def loss(self) -> str | None:
        """Returns why the job is lost, if it is for this entry to report. The library does not count it while the entry lives."""
        self.claim.hold()
        if not self.acceptance.poll():
            return "no response"
        try:
            if job := self.unread():
                Operation(job.result(), ignore).wait(_LOCAL)
        except (Failed, Aborted):
            pass
        except Error as error:
            return str(error)
        return None


class Losses:
    """What one app has sent without a wait for its confirmation. The app's clients and job handles hold it."""

    def __init__(self, node: _native.Node) -> None:
        self._node, self._pid = node, os.getpid()
        self._entries: deque[_Entry] = deque()
        self._suspects: list[tuple[_Entry, str]] = []
        self._has_emitted = self._is_due = False

    def watch(self) -> None:
        """Has the app checked at its end, even if nobody closes it."""
        if not self._is_due:
            self._is_due = True
            _ALL.add(self)

    def add_job(self, name: str, job: _native.Job) -> None:
        self.watch()
        # Checking two for each new one keeps the settled entries fewer than the others.
        for _ in range(2):
            try:
                entry = self._entries.popleft()
                if not entry.acceptance.poll() or entry.unread():
                    self._entries.append(entry)
            except (IndexError, Closed):
                break
        self._entries.append(_Entry(name, Operation(job.accepted(), decode), job.claim()))

    def add_event(self) -> None:
        self.watch()
        self._has_emitted = True

    def waits(self, deadline: float = math.inf) -> Iterator[tuple[Operation[bool], float]]:
        """Yields each acceptance with the time that is left for it."""
        deadline = min(deadline, time.monotonic() + _ACCEPTING)
        for entry in self._entries.copy():
            yield entry.acceptance, deadline - time.monotonic()

    def review(self) -> None:
        """Notes the jobs that are unaccepted so far. The end of the app would hide which of them had ended by themselves."""
        entries, self._entries = self._entries, deque()
        self._suspects += [(entry, loss) for entry in entries if (loss := entry.loss())]

    def take(self) -> Undelivered | None:
        """Closes the app's connections, and returns its losses once."""
        if not self._is_due or self._pid != os.getpid():
            return None
        self._is_due = False
        self.review()
        # An acceptance may have arrived while the app was sending its queue.
        jobs = [f"{entry.name} ({loss})" for entry, loss in self._suspects if not entry.is_accepted()]
        dropped, subscribers = 0, list[str]()
        with contextlib.suppress(Closed):
            dropped, subscribers = self._node.leftovers()
        self._suspects.clear()
        self._node.logs.flush(_LOCAL)
        problems = []
        if count := len(jobs) + dropped:
            names = [*jobs[:_NAMED], *([f"{dropped} that the log names"] if dropped else [])]
            problems.append(f"{count} jobs were not accepted, and may be lost: {', '.join(names)}")
        if self._has_emitted and subscribers:
            problems.append(f"{len(subscribers)} subscribers may have missed events: {', '.join(subscribers[:_NAMED])}")
        return Undelivered("; ".join(problems), "terminated") if problems else None

    def finish(self) -> None:
        """Ends an app that nobody has closed. No caller could catch an error, so a loss fails the process."""
        if not self._is_due or self._pid != os.getpid():
            return
        with contextlib.suppress(Closed):
            for acceptance, seconds in self.waits():
                acceptance.poll(seconds)
            self.review()
            if self._has_emitted:
                Operation(self._node.terminate(), ignore).wait()
        if error := self.take():
            LOGGER.error("%s", error)
            _exit_status.fail()

    def __del__(self) -> None:
        if not self._is_due:
            return
        # A collection can interrupt any coroutine, whose event loop must not wait for a peer. The interpreter joins the thread.
        with contextlib.suppress(RuntimeError):
            asyncio.get_running_loop()
            _ALL.discard(self)
            threading.Thread(target=self.finish, name="nacp-close", daemon=False).start()
            return
        self.finish()


@contextlib.contextmanager
def leaving_block(kind: type[BaseException] | None) -> Iterator[None]:
    """Logs the losses of a `close` instead of raising them, if they would replace the exception that ends a `with` block."""
    try:
        yield
    except Undelivered as error:
        if kind is None or issubclass(kind, SystemExit):
            raise
        LOGGER.error("%s", error)


_ALL: weakref.WeakSet[Losses] = weakref.WeakSet()


# Registered after the hooks of `_logs` and `_exit_status`, so it runs before them.
@atexit.register
def _finish_all() -> None:
    while _ALL:
        _ALL.pop().finish()
