"""What a handler can do with its request."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Iterator
from functools import cached_property
from typing import Any, NamedTuple, Protocol

from . import _native
from ._errors import Closed, Interrupted
from ._values import check_text, decode, encode, printable
from ._waiting import Operation, Reader, deadline_of, ignore


class About(NamedTuple):
    name: str
    is_job: bool
    caller: str
    headers: dict[str, str]
    key: str | None
    attempt: int

    @property
    def key_suffix(self) -> str:
        return f" (key {self.key!r})" if self.key else ""


class Backend(Protocol):
    """A request, in this process or in its supervisor."""

    #: Set once the task that awaits the handler has been cancelled, or has ended.
    cancelled: asyncio.Event

    def send(self, method: str, *arguments: str | bytes) -> None:
        """Calls a method of the native request that returns nothing."""

    def ask(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        """Calls one that may wait, or return a value."""

    async def ask_async(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        """Calls one that may wait, without blocking the event loop. `interrupted` raises once the handler should stop."""


class NativeBackend:
    def __init__(self, call: _native.Call) -> None:
        self.call = call
        self.cancelled = asyncio.Event()
        self.inputs: Reader[bytes] = Reader(call.receive, bytes)

    def _check_input(self, cbor: bytes | None) -> bytes | None:
        """`None` is a pause or a resume."""
        if cbor is None and self.inputs.is_closed:
            raise Closed("the job has ended", "terminated")
        return cbor

    def send(self, method: str, *arguments: str | bytes) -> None:
        getattr(self.call, method)(*arguments)

    def ask(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        if method == "receive":
            return self._check_input(self.inputs.take(timeout))
        answer = getattr(self.call, method)(*([] if argument is None else [argument]))
        if isinstance(answer, _native.Pending):
            Operation(answer, ignore).wait()
            return None
        return None if answer is None else bytes(answer)

    async def ask_async(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        if method == "receive":
            return self._check_input(await self.inputs.take_async(timeout))
        await Operation(getattr(self.call, method)(*([] if argument is None else [argument])), ignore)
        return None


class Context:
    """The context of an ability call, and the part that jobs share with it."""

    def __init__(self, about: About, backend: Backend) -> None:
        self._backend = backend
        #: The name of the ability or job.
        self.name = about.name
        #: The app that has sent the request. For a hub's job, that is the hub.
        self.caller = about.caller
        self.headers = about.headers

    def check(self) -> None:
        """Raises `Interrupted` if the handler should stop."""
        self._backend.ask("check")

    def emit(self, name: str, value: object) -> None:
        """Publishes an event to this app's subscribers."""
        self._backend.send("emit", check_text(name, "name"), encode(value, "event"))


class _JobBase(Context):
    def __init__(self, about: About, backend: Backend) -> None:
        super().__init__(about, backend)
        #: The job's idempotency key.
        self.key = about.key
        #: The number of this attempt at a hub, from 1. A superseded attempt can overlap the next, so use it as a fencing token.
        self.attempt = about.attempt

    @cached_property
    def last_checkpoint(self) -> Any:
        """The checkpoint that this run resumes from, or `None`. Use `nacp.convert` to get a dataclass back."""
        checkpoint = self._backend.ask("last_checkpoint")
        return None if checkpoint is None else decode(checkpoint)

    def progress(self, update: object) -> None:
        """Sends a progress update without waiting. `{"done": 3, "total": 10}` is shown as a bar. Updates can be lost."""
        self._backend.send("progress", encode(update, "progress"))

    def log(self, text: str) -> None:
        """Appends text to the job's log as it is. A hub keeps the last 64 KiB."""
        self._backend.send("log", printable(text))


class JobContext(_JobBase):
    """The context of a `def` job. Each method that waits raises `Interrupted` if the handler should stop."""

    def pause_point(self) -> None:
        """Waits while the job is paused. Call it regularly, since only that lets the job be paused or stopped."""
        self._backend.ask("pause_point")

    def checkpoint(self, state: object) -> None:
        """Records the state to resume from, and returns once it is durable. The work after it runs at least once.

        It may be called after `Interrupted`. It raises `Refused` if the state is too large.
        """
        self._backend.ask("checkpoint", encode(state, "checkpoint"))

    def part(self, value: object) -> None:
        """Sends a partial result, and waits until a caller has read it. A job without a caller discards it."""
        self._backend.ask("part", encode(value, "part"))

    def receive(self, timeout: float | None = None) -> Any:
        """Returns the next input from `Job.send`, or raises `Timeout`. It is also a pause point, and a pause outlasts `timeout`."""
        deadline = deadline_of(timeout)
        while True:
            self.pause_point()
            if (cbor := self._backend.ask("receive", timeout=deadline - time.monotonic())) is not None:
                return decode(cbor)


class AsyncJobContext(_JobBase):
    """The context of an `async def` job, whose task is cancelled if it should stop. Its methods are those of `JobContext`."""

    async def _ask(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        try:
            return await self._backend.ask_async(method, argument, timeout)
        except Interrupted:
            # The operation has noticed first. The handler expects its cancellation, which is on its way.
            await self._backend.cancelled.wait()
            raise

    async def pause_point(self) -> None:
        """Waits while the job is paused."""
        await self._ask("pause_point")

    async def checkpoint(self, state: object) -> None:
        """Records the state to resume from, and returns once it is durable."""
        await self._ask("checkpoint", encode(state, "checkpoint"))

    async def part(self, value: object) -> None:
        """Sends a partial result, and waits until a caller has read it."""
        await self._ask("part", encode(value, "part"))

    async def receive(self, timeout: float | None = None) -> Any:
        """Returns the next input from `Job.send`, or raises `Timeout`. Cancelling it loses no input."""
        deadline = deadline_of(timeout)
        while True:
            await self.pause_point()
            if (cbor := await self._ask("receive", timeout=deadline - time.monotonic())) is not None:
                return decode(cbor)


@contextlib.contextmanager
def as_async(ctx: Context) -> Iterator[None]:
    """Makes a job's context asynchronous in place. Only after its call is a `def` known to have passed it to a coroutine."""
    usual = type(ctx)
    if isinstance(ctx, JobContext):
        ctx.__class__ = AsyncJobContext  # type: ignore[assignment]
    try:
        yield
    finally:
        ctx.__class__ = usual


@contextlib.contextmanager
def cancelled_when_interrupted(backend: Backend) -> Iterator[None]:
    """Cancels the current task if its handler should stop."""
    own = asyncio.current_task()

    async def watch() -> None:
        with contextlib.suppress(Interrupted, Closed):
            await backend.ask_async("interrupted")
        if own:
            own.cancel()
        backend.cancelled.set()

    watcher = asyncio.create_task(watch())
    try:
        yield
    finally:
        watcher.cancel()
        backend.cancelled.set()
