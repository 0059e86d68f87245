"""The blocking API."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from types import TracebackType
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from . import _options
from ._core import Core, Headers, JobCore, Window
from ._errors import Closed, Timeout, Undelivered
from ._handlers import App
from ._losses import leaving_block
from ._options import ConnectOptions, Duration, HubOptions, JobOptions, Path, Query, Queue, WorkOptions, check_names
from ._records import (
    BatchInfo,
    Event,
    Item,
    JobLog,
    JobRecord,
    Link,
    LinkChange,
    Outcome,
    QueueInfo,
    Selected,
    Submitted,
)
from ._service import Service
from ._steps import Pages, check_many
from ._timeouts import limit_of
from ._values import NOTHING, encode
from ._waiting import Limit, Reader, deadline_of, until, wait_in_slices

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

T = TypeVar("T")
A = TypeVar("A")


def connect(
    target: str,
    *,
    keep_trying: bool = False,
    forever: bool = False,
    timeout: Duration | None = None,
    **options: Unpack[ConnectOptions],
) -> Client:
    """Connects to a hub, a worker or a gateway at `[APP@]ADDRESS`, and reconnects from then on.

    Raises `ConnectError` if it is unreachable, or with `keep_trying` waits until it is not. `timeout` limits this call, and is
    the default for the calls of the client and its jobs.

    With `forever`, once it has connected, a refusal does not stop the reconnects, and requests wait for a peer that restarts.
    """
    check_names(options, ConnectOptions)
    core = Core(timeout)
    with core.stopping_on_error():
        core.start(_options.settings(options, "python/")).wait()
        core.connect(target, keep_trying, forever).wait(connecting(core.timeout))
    return Client(core)


def start_hub(
    store: Path,
    jobs: Iterable[str] | Mapping[str, Queue],
    *,
    timeout: Duration | None = None,
    **options: Unpack[HubOptions],
) -> Client:
    """Starts a hub in this process, on a file that `nacp-cli hub` can also open, and returns its own client.

    It listens on a free loopback port unless `listen` is given. Workers connect to its `target`. `timeout` is the default for
    the client's calls.
    """
    core = Core(timeout)
    with core.stopping_on_error():
        core.start(_options.hub_settings(store, jobs, options)).wait()
    return Client(core)


def work(
    app: App | str, target: str | None = None, *, timeout: Duration | None = None, **options: Unpack[WorkOptions]
) -> Worker:
    """Serves an app's handlers in the background, for the hub or gateway at `target` or for callers that reach `listen`.

    `timeout` limits the first connection, and is the default for the worker's own calls. It does not limit its handlers.
    """
    limit = limit_of(timeout)
    service = Service(app, target, options)
    service.core.timeout = limit
    try:
        service.start().wait()
        if connection := service.serve(None):
            connection.wait(connecting(limit))
        service.stay_connected()
        return Worker(service)
    except BaseException:
        try:
            with contextlib.suppress(Closed):
                if service.needs_drain():
                    service.drain().wait()
        finally:
            service.stop()
        raise


def connecting(limit: float) -> Limit:
    return until(deadline_of(limit), lambda: Timeout(f"cannot connect within {limit:g} s", "unreachable"))


class Peer:
    """What the blocking client and the asyncio one have in common. None of it waits."""

    def __init__(self, core: Core) -> None:
        self._core = core

    @property
    def name(self) -> str:
        """This app's id."""
        return self._core.name

    @property
    def target(self) -> str:
        """What other apps connect to. Raises `ValueError` if this app does not listen."""
        if not self._core.addresses:
            raise ValueError("this app does not listen")
        return f"{self.name}@{self._core.addresses[0]}"

    def emit(self, name: str, value: object = NOTHING) -> int:
        """Publishes an event, and returns the number of its subscribers."""
        return self._core.emit(name, value)

    def links(self) -> list[Link]:
        """Returns the peers of this app."""
        return self._core.links()

    def __repr__(self) -> str:
        return f"<nacp {type(self).__name__} {self.name}>"

    def __reduce__(self) -> str:
        raise TypeError("a connection cannot be pickled or copied: connect in each process")


class Client(Peer):
    """A connection that any number of threads can share. Ctrl-C interrupts each of its waits.

    Methods raise a `nacp.Error` if the request fails, and `TypeError` if a value cannot be sent. Through a gateway, `call`, `run`
    and `map` go to any app that offers the name; everything else needs `to`.

    `timeout` defaults to that of `connect`, and `math.inf` is no limit. It applies to each request of a call that takes several, such
    as `history`, `submit` or `abort`. After a `Timeout` with the reason `unreachable`, that request was not sent and never will be.
    Where a call waits for a job or an event, the default limits only how long the peer may be unreachable.

    A request that may have started in a process that is lost fails with `Undelivered`. With `idempotent`, it may run again in another.
    """

    def to(self, app: str) -> Client:
        """Returns a client for one app behind the gateway. It shares this connection, so closing either closes both."""
        return Client(self._core.addressed_to(app))

    def call(
        self,
        name: str,
        argument: object = NOTHING,
        *,
        timeout: Duration | None = None,
        headers: Headers | None = None,
        idempotent: bool = False,
    ) -> Any:
        """Calls an ability, and returns its result."""
        return self._core.call(name, argument, timeout, headers, idempotent).wait()

    def run(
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
        """Starts a job. `timeout` limits how long this app follows it, and the default of `connect` only this call.

        With a `key` of up to 256 bytes, it returns once the peer has accepted the job, durably at a hub. The job then outlives this
        process and restarts of the peer, and the same key joins it or gets its retained result. A failed job whose error a caller
        has received runs again. Without a key, or through a gateway's choice, it returns once the request is queued;
        with a timeout, it first waits for an offline peer. If such a job is never accepted, `result` or `close` raises.
        """
        return Job(self._core.run(name, argument, key, timeout, headers, idempotent, options).wait())

    def join(self, name: str, key: str, *, timeout: Duration | None = None) -> Job:
        """Follows an existing job by its key, or raises `NotFound`. It never starts one."""
        return Job(self._core.join(name, key, timeout).wait())

    def map(
        self,
        name: str,
        arguments: Iterable[A],
        *,
        key: Callable[[A], str] | None = None,
        window: int = 1000,
        timeout: Duration | None = None,
        idempotent: bool = False,
        **options: Unpack[JobOptions],
    ) -> Iterator[Outcome]:
        """Runs a job for each argument, and yields the outcomes in input order. Nothing starts before it is iterated.

        It stays at most `window` jobs ahead of the outcome that is next. With `key`, running it again skips what has succeeded,
        joins what is unfinished, and retries the failures that it has reported. If the loop ends early, started jobs continue.
        A job's own error is an outcome, and any other, such as an unknown name or a full queue, is raised. An error
        of the input is raised after the outcomes before it. `timeout` limits the wait for each outcome.
        """
        check_many(arguments, key)
        jobs = Window(self._core, name, key, window, timeout, idempotent, options)

        def outcomes(is_last: bool) -> Iterator[Outcome]:
            while job := jobs.due(is_last):
                job.finish(jobs.waits())
                yield jobs.pop()

        def run() -> Iterator[Outcome]:
            try:
                jobs.start().wait()
                remaining = iter(arguments)
                while True:
                    try:
                        jobs.add(next(remaining))
                    except Exception as error:
                        yield from outcomes(True)
                        if isinstance(error, StopIteration):
                            return
                        raise
                    yield from outcomes(False)
            finally:
                jobs.clear()

        return run()

    def submit(
        self,
        name: str,
        arguments: Iterable[A],
        *,
        key: Callable[[A], str] | None = None,
        allow_empty: bool = False,
        timeout: Duration | None = None,
        **options: Unpack[JobOptions],
    ) -> Submitted:
        """Stores a job for each argument at a hub, without waiting for them. Give it a `batch` to find them again.

        Repeating it is safe while the hub retains the jobs: it duplicates none and replaces no failure. Without `key`, keys are
        derived from the batch and the arguments, as by `nacp-cli submit`. After an error, the earlier jobs may be stored.
        With `allow_empty`, the `batch` is created even if there are no arguments, so that the jobs after it can run.
        """
        check_many(arguments, key)
        upload = self._core.upload(name, key, allow_empty, timeout, options)
        for argument in arguments:
            if request := upload.add(argument):
                request.wait()
        if request := upload.flush():
            request.wait()
        return upload.report()

    def results(self, *, timeout: Duration | None = None, **query: Unpack[Query]) -> Iterator[Outcome]:
        """Yields a hub's jobs with their arguments and outcomes, oldest first, without waiting for unfinished ones.

        At the end it raises `Expired` if the selected `batch` has lost outcomes, which `batches` counts.
        """
        return _items(self._core.results(query, timeout))

    def history(self, *, timeout: Duration | None = None, **query: Unpack[Query]) -> Iterator[JobRecord]:
        """Yields the records of a hub's jobs that this app may see, newest first. Warns of an unknown `name` or `batch`."""
        return _items(self._core.history(query, timeout))

    def log(self, job: JobRecord, offset: int = 0, *, timeout: Duration | None = None) -> JobLog:
        """Returns the log of a hub's job, from a byte offset on."""
        return self._core.log(job, offset, timeout).wait()

    def queues(self, *, timeout: Duration | None = None) -> list[QueueInfo]:
        """Returns the queues that this app may control."""
        return self._core.queues(timeout).wait()

    def batches(self, name: str | None = None, *, timeout: Duration | None = None) -> list[BatchInfo]:
        """Returns the progress of one batch, or of the newest 1000, for each job name."""
        return self._core.batches(name, timeout).wait()

    def retry(
        self,
        *,
        from_start: bool = False,
        dry_run: bool = False,
        timeout: Duration | None = None,
        **query: Unpack[Query],
    ) -> Selected:
        """Queues the selected failed and aborted jobs again, by default from their last checkpoints."""
        return self._select("restart" if from_start else "retry", query, dry_run, timeout)

    def abort(self, *, dry_run: bool = False, timeout: Duration | None = None, **query: Unpack[Query]) -> Selected:
        """Aborts the selected unfinished jobs, without waiting for their handlers to stop."""
        return self._select("abort", query, dry_run, timeout)

    def delete(self, *, dry_run: bool = False, timeout: Duration | None = None, **query: Unpack[Query]) -> Selected:
        """Deletes the selected finished jobs, so that their keys can run again."""
        return self._select("delete", query, dry_run, timeout)

    def prioritize(
        self, priority: int, *, dry_run: bool = False, timeout: Duration | None = None, **query: Unpack[Query]
    ) -> Selected:
        """Sets the priority of the selected jobs that are queued, delayed or paused."""
        return self._select("prioritize", query, dry_run, timeout, priority)

    def start_now(self, *, dry_run: bool = False, timeout: Duration | None = None, **query: Unpack[Query]) -> Selected:
        """Ends the delays of the selected jobs, before a start or a retry. It skips those that wait for a batch."""
        return self._select("start", query, dry_run, timeout)

    def _select(
        self, action: str, query: Query, dry_run: bool, timeout: Duration | None, priority: int = 0
    ) -> Selected:
        selection = self._core.select(action, query, dry_run, timeout, priority)
        while step := selection.next():
            step.wait()
        return selection.report

    def pause(self, job: JobRecord | str, *, timeout: Duration | None = None) -> None:
        """Pauses one job of a hub or, given a job name, its whole queue, whose running jobs continue."""
        self._core.set_paused(job, True, timeout).wait()

    def resume(self, job: JobRecord | str, *, timeout: Duration | None = None) -> None:
        """Undoes `pause`."""
        self._core.set_paused(job, False, timeout).wait()

    def start_schedule(self, id: str, *, timeout: Duration | None = None) -> JobRecord:
        """Submits one extra job of a hub's schedule. Raises `Refused` while its previous one is unfinished."""
        return self._core.start_schedule(id, timeout).wait()

    def pause_schedule(self, id: str, *, timeout: Duration | None = None) -> None:
        """Stops a schedule's ticks, also across restarts of its hub."""
        self._core.set_schedule_paused(id, True, timeout).wait()

    def resume_schedule(self, id: str, *, timeout: Duration | None = None) -> None:
        """Undoes `pause_schedule`. No tick is made up."""
        self._core.set_schedule_paused(id, False, timeout).wait()

    def subscribe(self, pattern: str, *, timeout: Duration | None = None) -> Stream[Event]:
        """Subscribes to the peer's events, such as `build:*`. The stream survives reconnects, and raises if the peer is lost."""
        return Stream(self._core.subscribe(pattern, timeout).wait(), self._core.following)

    def watch_links(self) -> Stream[LinkChange]:
        """Returns the changes of this app's links from now on."""
        return Stream(self._core.watch_links())

    def close(self, *, timeout: Duration | None = None) -> None:
        """Sends what is queued, disconnects, and releases the store. Jobs with keys continue.

        It first gives the peer 2 s to accept the jobs of `run`. A slow link then has up to 60 s, and a silent one 10 s. After
        `timeout` it disconnects at once. Raises `Undelivered` if a subscriber may have missed an event of `emit`, or a job was not
        accepted and nobody has read its error. The client is closed in that case too.
        """
        deadline = deadline_of(limit_of(timeout, self._core.timeout))
        with self._core.closing(), contextlib.suppress(Timeout):
            self._confirm_jobs(deadline)
            self._core.terminate().wait(until(deadline))

    def _confirm_jobs(self, deadline: float) -> None:
        for acceptance, seconds in self._core.losses.waits(deadline):
            acceptance.poll(seconds)
        self._core.losses.review()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: BaseException | TracebackType | None) -> None:
        # An unreachable peer would delay a graceful end.
        if kind is KeyboardInterrupt and not isinstance(self, Worker):
            with leaving_block(kind), self._core.closing():
                return
        with leaving_block(kind):
            self.close()


def _items(pages: Pages[T]) -> Iterator[T]:
    while page := pages.next():
        yield from page.wait()


def check_drain(service: Service, discarded: int) -> None:
    if discarded and not service.error:
        message = f"discarded {discarded} results that the hub has not confirmed; their jobs may run again"
        raise Undelivered(message, "peer-gone")


def undrained() -> Timeout:
    return Timeout("the worker was stopped before it had drained; its jobs may run again", "timeout")


class Worker(Client):
    """A running worker. It is also a client of its target."""

    def __init__(self, service: Service) -> None:
        super().__init__(service.core)
        self._service = service

    def wait(self, timeout: float | None = None) -> bool:
        """Returns whether the worker has ended. Raises the error if it has had to stop, such as a final refusal by its hub."""
        has_ended = wait_in_slices(self._service.has_ended.wait, timeout)
        if has_ended and self._service.error:
            raise self._service.error
        return has_ended

    def close(self, finish_within: Duration = 0, *, timeout: Duration | None = None) -> None:
        """Drains: takes no more jobs, lets the running ones finish for a while, then interrupts them and hands them back.

        Its handlers and its queued messages share `kill_after` and 5 s, and the messages have at least 10 s.
        Raises `Undelivered` if that has discarded a result, whose job may then run again, and as `Client.close` does.
        After `timeout`, which has no default, it stops at once and raises `Timeout`.
        """
        deadline = deadline_of(limit_of(timeout))
        try:
            with self._core.closing():
                if finish_within:
                    self._service.finish_jobs(finish_within).wait(until(deadline, undrained))
                self._confirm_jobs(deadline)
                check_drain(self._service, self._service.drain().wait(until(deadline, undrained)))
        finally:
            self._service.stop()


class JobHandle:
    """What the blocking handle and the asyncio one have in common."""

    def __init__(self, core: JobCore) -> None:
        self._core = core

    @property
    def key(self) -> str | None:
        """The job's key, or the one that a hub derives for it."""
        return self._core.job.key

    @property
    def is_created(self) -> bool | None:
        """Whether this request has started the keyed job, as opposed to joining it. `None` if the peer has not said."""
        return self._core.job.is_created


class Job(JobHandle):
    """A job that this app follows. Iterate over it for its progress updates and parts. Dropping it does not abort the job."""

    def result(self, timeout: float | None = None) -> Any:
        """Waits for the result, or raises the job's error. After `Timeout` the job continues, and this can be called again.

        Meanwhile no part holds the job up, and only the newest 1024 unread items are kept.
        """
        return self._core.result().wait(self._core.following(timeout))

    def state(self) -> str:
        """Returns the last known state: `queued`, `running`, `paused`, `unreachable` or `finished`."""
        return self._core.state().wait()

    def send(self, value: object, *, timeout: Duration | None = None) -> None:
        """Sends input for the handler's `receive`, and waits for the acknowledgement."""
        self._core.signal("input", timeout, encode(value, "input")).wait()

    def pause(self, *, timeout: Duration | None = None) -> None:
        """Asks the job to pause at its next pause point."""
        self._core.signal("pause", timeout).wait()

    def resume(self, *, timeout: Duration | None = None) -> None:
        """Resumes a paused job."""
        self._core.signal("resume", timeout).wait()

    def abort(self, *, timeout: Duration | None = None) -> None:
        """Aborts the job, and returns once that is durable at a hub."""
        self._core.signal("abort", timeout).wait()

    def __iter__(self) -> Stream[Item]:
        return Stream(self._core.items, self._core.following)


class Stream(Generic[T]):
    """An iterator whose waits can have a timeout. Closing or dropping it ends a subscription."""

    def __init__(self, reader: Reader[T], limit: Callable[[float | None], Limit] = lambda timeout: timeout) -> None:
        self._reader, self._limit = reader, limit

    def next(self, timeout: float | None = None) -> T | None:
        """Returns the next item, or `None` at the end. `Timeout` loses no item."""
        return self._reader.take(self._limit(timeout))

    def close(self) -> None:
        """Ends it, also for a thread that is waiting."""
        self._reader.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        item = self.next()
        if item is None:
            raise StopIteration
        return item

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
