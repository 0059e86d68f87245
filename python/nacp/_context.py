"""What a handler can do with its request."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable
from functools import cached_property
from typing import Any, NamedTuple, Protocol, TypeVar

from . import _native
from ._errors import Closed, Interrupted
from ._values import check_text, decode, encode, printable
from ._waiting import Operation, Reader, deadline_of, ignore

T = TypeVar("T")


class About(NamedTuple):
    name: str
    is_job: bool
    caller: str
    headers: dict[str, str]
    key: str | None
    attempt: int


class Backend(Protocol):
    """A request, in this process or in its supervisor."""

    def send(self, method: str, *arguments: str | bytes) -> None:
        """Calls a method of the native request that returns nothing."""

    def ask(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        """Calls one that may wait, or return a value."""


class NativeBackend:
    def __init__(self, call: _native.Call) -> None:
        self.call = call
        #: Set once the task of an `async def` handler has been cancelled, or has ended.
        self.cancelled = asyncio.Event()
        self.inputs: Reader[bytes] = Reader(call.receive, bytes)

    def check_input(self, cbor: bytes | None) -> bytes | None:
        """`None` is a pause or a resume."""
        if cbor is None and self.inputs.is_closed:
            raise Closed("the job has ended", "terminated")
        return cbor

    def send(self, method: str, *arguments: str | bytes) -> None:
        getattr(self.call, method)(*arguments)

    def ask(self, method: str, argument: bytes | None = None, timeout: float | None = None) -> bytes | None:
        if method == "receive":
            return self.check_input(self.inputs.take(timeout))
        answer = getattr(self.call, method)(*([] if argument is None else [argument]))
        if isinstance(answer, _native.Pending):
            Operation(answer, ignore).wait()
            return None
        return None if answer is None else bytes(answer)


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
        """Sends a partial result, and waits until a caller has read it. Unlike progress, it is not lost."""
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

    def __init__(self, about: About, backend: NativeBackend) -> None:
        super().__init__(about, backend)
        self._native = backend

    async def _wait(self, operation: Awaitable[T]) -> T:
        try:
            return await operation
        except Interrupted:
            # The operation has noticed first. The handler expects its cancellation, which is on its way.
            await self._native.cancelled.wait()
            raise

    async def pause_point(self) -> None:
        """Waits while the job is paused."""
        await self._wait(Operation(self._native.call.pause_point(), ignore))

    async def checkpoint(self, state: object) -> None:
        """Records the state to resume from, and returns once it is durable."""
        await self._wait(Operation(self._native.call.checkpoint(encode(state, "checkpoint")), ignore))

    async def part(self, value: object) -> None:
        """Sends a partial result, and waits until a caller has read it."""
        await self._wait(Operation(self._native.call.part(encode(value, "part")), ignore))

    async def receive(self, timeout: float | None = None) -> Any:
        """Returns the next input from `Job.send`, or raises `Timeout`. Cancelling it loses no input."""
        deadline = deadline_of(timeout)
        while True:
            await self.pause_point()
            taken = await self._wait(self._native.inputs.take_async(deadline - time.monotonic()))
            cbor = self._native.check_input(taken)
            if cbor is not None:
                return decode(cbor)
