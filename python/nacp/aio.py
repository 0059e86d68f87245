"""The asyncio API. Each name is documented at its blocking twin in `nacp`.

An object is not tied to one event loop, except a worker with `async def` handlers. Cancelling a wait cancels an ability call, but
aborts no job and loses no item of a stream.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterable, AsyncIterator, Callable, Coroutine, Generator, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from . import _options
from ._client import JobHandle, Peer, check_drain, connecting, undrained
from ._core import Core, Headers, Window
from ._errors import Closed, Timeout
from ._handlers import App
from ._losses import leaving_block
from ._options import ConnectOptions, Duration, HubOptions, JobOptions, Path, Query, Queue, WorkOptions, check_names
from ._records import BatchInfo, Event, Item, JobLog, JobRecord, LinkChange, Outcome, QueueInfo, Selected, Submitted
from ._service import Service
from ._steps import Pages, check_many
from ._timeouts import limit_of
from ._values import NOTHING, encode
from ._waiting import Limit, Reader, deadline_of, until

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

__all__ = ["Client", "Job", "Starting", "Stream", "Worker", "connect", "start_hub", "work"]

T = TypeVar("T")
A = TypeVar("A")
C = TypeVar("C", bound="Client")


class Starting(Generic[C]):
    """Await it for the app, or use it in `async with`, which also closes the app."""

    def __init__(self, start: Callable[[], Coroutine[Any, Any, C]]) -> None:
        self._start = start

    def __await__(self) -> Generator[Any, None, C]:
        return self._start().__await__()

    async def __aenter__(self) -> C:
        self._app = await self
        return self._app

    async def __aexit__(self, *details: Any) -> None:
        await self._app.__aexit__(*details)


def connect(
    target: str,
    *,
    keep_trying: bool = False,
    forever: bool = False,
    timeout: Duration | None = None,
    **options: Unpack[ConnectOptions],
) -> Starting[Client]:
    """Connects to a hub, a worker or a gateway, as `nacp.connect` does."""
    check_names(options, ConnectOptions)

    async def start() -> Client:
        core = Core(timeout)
        with core.stopping_on_error():
            await core.start(_options.settings(options, "python/"))
            await core.connect(target, keep_trying, forever).wait_async(connecting(core.timeout))
        return Client(core)

    return Starting(start)


def start_hub(
    store: Path,
    jobs: Iterable[str] | Mapping[str, Queue],
    *,
    timeout: Duration | None = None,
    **options: Unpack[HubOptions],
) -> Starting[Client]:
    """Starts a hub in this process, as `nacp.start_hub` does."""

    async def start() -> Client:
        core = Core(timeout)
        with core.stopping_on_error():
            await core.start(_options.hub_settings(store, jobs, options))
        return Client(core)

    return Starting(start)


def work(
    app: App | str, target: str | None = None, *, timeout: Duration | None = None, **options: Unpack[WorkOptions]
) -> Starting[Worker]:
    """Serves an app's handlers, as `nacp.work` does. The `async def` ones run in this event loop, and the worker ends with it."""

    async def start() -> Worker:
        limit = limit_of(timeout)
        service = await asyncio.to_thread(Service, app, target, options)
        service.core.timeout = limit
        try:
            await service.start()
            if connection := service.serve(asyncio.get_running_loop()):
                await connection.wait_async(connecting(limit))
            service.stay_connected()
            return Worker(service)
        except BaseException as error:
            try:
                with contextlib.suppress(Closed):
                    # A coroutine that is being closed must not wait.
                    if not isinstance(error, GeneratorExit) and service.needs_drain():
                        await service.drain()
            finally:
                service.stop()
            raise

    return Starting(start)


async def _each(items: Iterable[A] | AsyncIterable[A]) -> AsyncIterator[A]:
    if isinstance(items, AsyncIterable):
        async for item in items:
            yield item
    else:
        for item in items:
            yield item


async def _items(pages: Pages[T]) -> AsyncIterator[T]:
    while page := pages.next():
        for item in await page:
            yield item


class Client(Peer):
    """A connection, as `nacp.Client`."""

    def to(self, app: str) -> Client:
        """Returns a client for one app behind the gateway, on this connection."""
        return Client(self._core.addressed_to(app))

    async def call(
        self,
        name: str,
        argument: object = NOTHING,
        *,
        timeout: Duration | None = None,
        headers: Headers | None = None,
        idempotent: bool = False,
    ) -> Any:
        """Calls an ability, and returns its result."""
        return await self._core.call(name, argument, timeout, headers, idempotent)

    async def run(
        self,
        name: str,
        argument: object = NOTHING,
        *,
        key: str | None = None,
        timeout: Duration | None = None,
        headers: Headers | None = None,
        idempotent: bool = False,
        **options: Unpack[JobOptions],
    ) -> Job:
        """Starts a job. With a `key`, it returns once the peer has accepted it."""
        return Job(await self._core.run(name, argument, key, timeout, headers, idempotent, options))

    async def join(self, name: str, key: str, *, timeout: Duration | None = None) -> Job:
        """Follows an existing job by its key."""
        return Job(await self._core.join(name, key, timeout))

    async def map(
        self,
        name: str,
        arguments: Iterable[A] | AsyncIterable[A],
        *,
        key: Callable[[A], str] | None = None,
        window: int = 1000,
        timeout: Duration | None = None,
        idempotent: bool = False,
        **options: Unpack[JobOptions],
    ) -> AsyncIterator[Outcome]:
        """Runs a job for each argument, and yields the outcomes in input order."""
        check_many(arguments, key)
        jobs = Window(self._core, name, key, window, timeout, idempotent, options)
        try:
            await jobs.start()
            remaining = _each(arguments)
            end: Exception | None = None
            while end is None:
                try:
                    jobs.add(await anext(remaining))
                except Exception as error:
                    end = error
                while job := jobs.due(end is not None):
                    await job.finish_async(jobs.waits())
                    yield jobs.pop()
            if not isinstance(end, StopAsyncIteration):
                raise end
        finally:
            jobs.clear()

    async def submit(
        self,
        name: str,
        arguments: Iterable[A] | AsyncIterable[A],
        *,
        key: Callable[[A], str] | None = None,
        allow_empty: bool = False,
        timeout: Duration | None = None,
        **options: Unpack[JobOptions],
    ) -> Submitted:
        """Stores a job for each argument at a hub, without waiting for them."""
        check_many(arguments, key)
        upload = self._core.upload(name, key, allow_empty, timeout, options)
        async for argument in _each(arguments):
            if request := upload.add(argument):
                await request
        if request := upload.flush():
            await request
        return upload.report()

    def results(self, *, timeout: Duration | None = None, **query: Unpack[Query]) -> AsyncIterator[Outcome]:
        """Yields a hub's jobs with their arguments and outcomes, oldest first."""
        return _items(self._core.results(query, timeout))

    def history(self, *, timeout: Duration | None = None, **query: Unpack[Query]) -> AsyncIterator[JobRecord]:
        """Yields the records of a hub's jobs, newest first."""
        return _items(self._core.history(query, timeout))

    async def log(self, job: JobRecord, offset: int = 0, *, timeout: Duration | None = None) -> JobLog:
        """Returns the log of a hub's job, from a byte offset on."""
        return await self._core.log(job, offset, timeout)

    async def queues(self, *, timeout: Duration | None = None) -> list[QueueInfo]:
        """Returns the queues that this app may control."""
        return await self._core.queues(timeout)

    async def batches(self, name: str | None = None, *, timeout: Duration | None = None) -> list[BatchInfo]:
        """Returns the progress of one batch, or of the newest 1000."""
        return await self._core.batches(name, timeout)

    async def retry(
        self,
        *,
        from_start: bool = False,
        dry_run: bool = False,
        timeout: Duration | None = None,
        **query: Unpack[Query],
    ) -> Selected:
        """Queues the selected failed and aborted jobs again."""
        return await self._select("restart" if from_start else "retry", query, dry_run, timeout)

    async def abort(
        self, *, dry_run: bool = False, timeout: Duration | None = None, **query: Unpack[Query]
    ) -> Selected:
        """Aborts the selected unfinished jobs."""
        return await self._select("abort", query, dry_run, timeout)

    async def delete(
        self, *, dry_run: bool = False, timeout: Duration | None = None, **query: Unpack[Query]
    ) -> Selected:
        """Deletes the selected finished jobs."""
        return await self._select("delete", query, dry_run, timeout)

    async def prioritize(
        self, priority: int, *, dry_run: bool = False, timeout: Duration | None = None, **query: Unpack[Query]
    ) -> Selected:
        """Sets the priority of the selected jobs that are queued, delayed or paused."""
        return await self._select("prioritize", query, dry_run, timeout, priority)

    async def start_now(
        self, *, dry_run: bool = False, timeout: Duration | None = None, **query: Unpack[Query]
    ) -> Selected:
        """Ends the delays of the selected jobs."""
        return await self._select("start", query, dry_run, timeout)

    async def _select(
        self, action: str, query: Query, dry_run: bool, timeout: Duration | None, priority: int = 0
    ) -> Selected:
        selection = self._core.select(action, query, dry_run, timeout, priority)
        while step := selection.next():
            await step
        return selection.report

    async def pause(self, job: JobRecord | str, *, timeout: Duration | None = None) -> None:
        """Pauses one job of a hub or, given a job name, its whole queue."""
        await self._core.set_paused(job, True, timeout)

    async def resume(self, job: JobRecord | str, *, timeout: Duration | None = None) -> None:
        """Undoes `pause`."""
        await self._core.set_paused(job, False, timeout)

    async def start_schedule(self, id: str, *, timeout: Duration | None = None) -> JobRecord:
        """Submits one extra job of a hub's schedule."""
        return await self._core.start_schedule(id, timeout)

    async def pause_schedule(self, id: str, *, timeout: Duration | None = None) -> None:
        """Stops a schedule's ticks."""
        await self._core.set_schedule_paused(id, True, timeout)

    async def resume_schedule(self, id: str, *, timeout: Duration | None = None) -> None:
        """Undoes `pause_schedule`."""
        await self._core.set_schedule_paused(id, False, timeout)

    async def subscribe(self, pattern: str, *, timeout: Duration | None = None) -> Stream[Event]:
        """Subscribes to the peer's events."""
        return Stream(await self._core.subscribe(pattern, timeout), self._core.following)

    def watch_links(self) -> Stream[LinkChange]:
        """Returns the changes of this app's links from now on."""
        return Stream(self._core.watch_links())

    async def close(self, *, timeout: Duration | None = None) -> None:
        """Sends what is queued, disconnects, and releases the store. Raises `Undelivered` if jobs or events may be lost."""
        deadline = deadline_of(limit_of(timeout, self._core.timeout))
        with self._core.closing(), contextlib.suppress(Timeout):
            await self._confirm_jobs(deadline)
            await self._core.terminate().wait_async(until(deadline))

    async def _confirm_jobs(self, deadline: float) -> None:
        for acceptance, seconds in self._core.losses.waits(deadline):
            await acceptance.poll_async(seconds)
        self._core.losses.review()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        # Ctrl-C arrives as a cancellation, and an unreachable peer would delay a graceful end.
        if kind in (KeyboardInterrupt, asyncio.CancelledError) and not isinstance(self, Worker):
            with leaving_block(kind), self._core.closing():
                return
        with leaving_block(kind):
            await self.close()


class Worker(Client):
    """A running worker, as `nacp.Worker`."""

    def __init__(self, service: Service) -> None:
        super().__init__(service.core)
        self._service = service

    async def wait(self, timeout: float | None = None) -> None:
        """Waits until the worker has ended, and raises the error if it has had to stop. After `Timeout` it continues."""
        with contextlib.suppress(Closed):
            changes, waits = self._core.watch_links(), until(deadline_of(timeout))
            while await changes.take_async(waits):
                pass
        if self._service.error:
            raise self._service.error

    async def close(self, finish_within: Duration = 0, *, timeout: Duration | None = None) -> None:
        """Drains: takes no more jobs, lets the running ones finish for a while, then interrupts them and hands them back."""
        deadline = deadline_of(limit_of(timeout))
        try:
            with self._core.closing():
                if finish_within:
                    await self._service.finish_jobs(finish_within).wait_async(until(deadline, undrained))
                await self._confirm_jobs(deadline)
                check_drain(self._service, await self._service.drain().wait_async(until(deadline, undrained)))
        finally:
            await asyncio.to_thread(self._service.stop)


class Job(JobHandle):
    """A job that this app follows, as `nacp.Job`. `async for` yields its progress updates and parts."""

    async def result(self, timeout: float | None = None) -> Any:
        """Waits for the result, or raises the job's error."""
        return await self._core.result().wait_async(self._core.following(timeout))

    async def state(self) -> str:
        """Returns the last known state."""
        return await self._core.state()

    async def send(self, value: object, *, timeout: Duration | None = None) -> None:
        """Sends input for the handler's `receive`."""
        await self._core.signal("input", timeout, encode(value, "input"))

    async def pause(self, *, timeout: Duration | None = None) -> None:
        """Asks the job to pause at its next pause point."""
        await self._core.signal("pause", timeout)

    async def resume(self, *, timeout: Duration | None = None) -> None:
        """Resumes a paused job."""
        await self._core.signal("resume", timeout)

    async def abort(self, *, timeout: Duration | None = None) -> None:
        """Aborts the job."""
        await self._core.signal("abort", timeout)

    def __aiter__(self) -> Stream[Item]:
        return Stream(self._core.items, self._core.following)


class Stream(Generic[T]):
    """An asynchronous iterator, as `nacp.Stream`."""

    def __init__(self, reader: Reader[T], limit: Callable[[float | None], Limit] = lambda timeout: timeout) -> None:
        self._reader, self._limit = reader, limit

    async def next(self, timeout: float | None = None) -> T | None:
        """Returns the next item, or `None` at the end."""
        return await self._reader.take_async(self._limit(timeout))

    def close(self) -> None:
        """Ends it, also for a task that is waiting."""
        self._reader.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        item = await self.next()
        if item is None:
            raise StopAsyncIteration
        return item

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
