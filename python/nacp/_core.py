"""The operations that the blocking client and the asyncio one share."""

from __future__ import annotations

import contextlib
import copy
import functools
import math
import sys
import uuid
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, TypeVar

from . import _logs, _native
from ._errors import CLASSES, Aborted, BadArgument, Closed, Error, Expired, Failed, StartError, Timeout
from ._losses import Losses
from ._options import Duration, JobOptions, Query, job_options, millis, query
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
    reader,
)
from ._steps import KeyOf, Pages, Selection, Upload, key_of
from ._timeouts import Probe, Request, limit_of, while_reachable
from ._values import check_text, decode, encode
from ._waiting import Limit, Operation, Reader, deadline_of, ignore, until, waits_of

T = TypeVar("T")
Headers = Mapping[str, str]

_job_record, _queue, _batch, _log = reader(JobRecord), reader(QueueInfo), reader(BatchInfo), reader(JobLog)


class Core:
    """A native app, and the peer that its requests go to."""

    def __init__(self, timeout: Duration | None = None) -> None:
        #: The default timeout in seconds.
        self.timeout = limit_of(timeout)
        if (gevent := sys.modules.get("gevent.monkey")) and gevent.is_module_patched("threading"):
            raise StartError("nacp needs real threads, and gevent has replaced them", "module")
        self.node = _native.Node()
        _logs.forward(self.node.logs)
        self.name = ""
        self.addresses: list[str] = []
        #: `None` for whichever app offers a name.
        self.to: str | None = None
        #: The app that it has connected to, which the library keeps redialling.
        self.dialled: str | None = None
        self.losses = Losses(self.node)

    @contextlib.contextmanager
    def stopping_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self.node.stop()
            raise

    def start(
        self, settings: dict[str, object], handlers: Sequence[tuple[str, str, int | None, _native.Inbox]] = ()
    ) -> Operation[None]:
        def read(cbor: bytes) -> None:
            self.name, self.addresses = decode(cbor)
            self.to = self.name if "hub" in settings else None

        return Operation(self.node.start(encode(settings, "options"), handlers), read)

    def connect(self, target: str, keep_trying: bool, forever: bool = False) -> Operation[str]:
        def read(cbor: bytes) -> str:
            peer, is_gateway = decode(cbor)
            self.dialled, self.to = peer, None if is_gateway else peer
            return str(peer)

        return Operation(self.node.connect(target, keep_trying, forever), read)

    def addressed_to(self, app: str) -> Core:
        view = copy.copy(self)
        view.to = app
        return view

    def _peer(self) -> str:
        if self.to is None:
            raise ValueError("this needs one app, and not a gateway's choice: use client.to(name)")
        return self.to

    def _hub(self) -> _native.Hub:
        return self.node.hub(self._peer())

    def _reachable(self, job: str | None) -> Probe:
        """Behind a gateway, an app may have no link until it is sent something."""
        if self.to is None and job is not None:
            return lambda: Operation(self.node.offered(job), ignore)
        peers = list(filter(None, [self.dialled, self.to]))
        return lambda: Operation(self.node.reachable(self.dialled, peers), ignore)

    def _describe(self, job: str | None) -> str:
        return self.to or (f"a worker for {job!r}" if job else str(self.dialled))

    def _refusal(self) -> str:
        reason = self.to and self.node.refusal(self.to)
        return f" ({reason}: `{self.to}` does not admit this app)" if reason else ""

    def ask(
        self,
        send: Callable[[], _native.Pending],
        read: Callable[[Any], T],
        timeout: Duration | None,
        *,
        effect: str = "",
        done: str = "",
        job: str | None = None,
    ) -> Request[T]:
        limit = limit_of(timeout, self.timeout)
        reachable = self._reachable(job) if limit < math.inf else None
        peer = self._describe(job)
        return Request(lambda _: Operation(send(), read), limit, peer, reachable, self._refusal, effect, done)

    def following(self, timeout: Duration | None, job: str | None = None) -> Limit:
        """Limits a wait for a job or an event. Those take any time, so the default limits only an outage."""
        if timeout is not None:
            return until(deadline_of(timeout), lambda: Timeout(f"the wait has timed out{self._refusal()}", "timeout"))
        if self.timeout == math.inf or self.to == self.name:
            return None
        if (to := self.to) is None:
            return while_reachable(self._describe(job), self._reachable(job), self._refusal, self.timeout)
        return while_reachable(to, lambda: Operation(self.node.reachable(to, []), ignore), self._refusal, self.timeout)

    def request(self, name: str, limit: float = math.inf, **fields: object) -> bytes:
        if fields.get("key") is not None:
            check_text(fields["key"], "key")
        timeout = millis(limit) if limit < math.inf else None
        return encode({"to": self.to, "name": check_text(name, "name"), "timeout": timeout, **fields}, "options")

    def call(
        self, name: str, argument: object, timeout: Duration | None, headers: Headers | None, idempotent: bool
    ) -> Request[Any]:
        cbor, limit = encode(argument, "argument"), limit_of(timeout, self.timeout)

        def send(remaining: float) -> Operation[Any]:
            request = self.request(name, remaining, headers=headers, is_idempotent=idempotent)
            return Operation(self.node.call(request, cbor), decode)

        reachable = self._reachable(None) if timeout is None and limit < math.inf else None
        return Request(send, limit, self._describe(None), reachable, self._refusal, is_self_timed=True)

    def run(
        self,
        name: str,
        argument: object,
        key: str | None,
        timeout: Duration | None,
        headers: Headers | None,
        idempotent: bool,
        options: JobOptions,
    ) -> Request[JobCore]:
        fields = {"key": key, "headers": headers, "is_idempotent": idempotent, "options": job_options(options)}
        cbor, limit = encode(argument, "argument"), limit_of(timeout, self.timeout)
        awaits_acceptance = key is not None and self.to is not None
        check_text(name, "name")

        def read(native: _native.Job) -> JobCore:
            if not awaits_acceptance:
                self.losses.add_job(name if key is None else f"{name} {key!r}", native)
            return JobCore(native, name, self)

        def send(remaining: float) -> Operation[JobCore]:
            # The default must not limit how long the job takes.
            request = self.request(name, math.inf if timeout is None else remaining, **fields)
            return Operation(self.node.run(request, cbor, awaits_acceptance), read)

        # A job that waits for a gateway's choice leaves the queue with its own timeout.
        is_held = limit < math.inf and (self.to is not None or timeout is None)
        reachable = self._reachable(name) if is_held else None
        effect = "the job may have been accepted"
        peer = self._describe(name)
        return Request(send, limit, peer, reachable, self._refusal, effect, is_self_timed=timeout is not None)

    def join(self, name: str, key: str, timeout: Duration | None) -> Request[JobCore]:
        self._peer()
        request = self.request(name, key=key)
        return self.ask(lambda: self.node.run(request, None, True), lambda job: JobCore(job, name, self), timeout)

    def subscribe(self, pattern: str, timeout: Duration | None) -> Request[Reader[Event]]:
        def read(item: tuple[bytes, bytes]) -> Event:
            return Event(decode(item[1]), *decode(item[0]))

        peer = self._peer()
        return self.ask(lambda: self.node.subscribe(peer, pattern), lambda stream: Reader(stream.next, read), timeout)

    def emit(self, name: str, value: object) -> int:
        if subscribers := self.node.emit(name, encode(value, "event")):
            self.losses.add_event()
        return subscribers

    def links(self) -> list[Link]:
        return [Link(**link) for link in Operation(self.node.links(), decode).wait()]

    def watch_links(self) -> Reader[LinkChange]:
        stream = Operation(self.node.watch_links(), lambda stream: stream).wait()
        return Reader(stream.next, lambda cbor: LinkChange(*decode(cbor)))

    def history(self, selector: Query, timeout: Duration | None) -> Pages[JobRecord]:
        ask = functools.partial(self.ask, timeout=timeout)
        return Pages(ask, query(selector), self._peer(), self._hub().history, _job_record, needs_batch=False)

    def results(self, selector: Query, timeout: Duration | None) -> Pages[Outcome]:
        ask = functools.partial(self.ask, timeout=timeout)
        return Pages(ask, query(selector), self._peer(), self._hub().results, _stored_outcome, needs_batch=True)

    def queues(self, timeout: Duration | None) -> Request[list[QueueInfo]]:
        return self.ask(self._hub().queues, lambda cbor: list(map(_queue, decode(cbor))), timeout)

    def batches(self, name: str | None, timeout: Duration | None) -> Request[list[BatchInfo]]:
        hub = self._hub()
        return self.ask(lambda: hub.batches(name), lambda cbor: list(map(_batch, decode(cbor))), timeout)

    def log(self, job: JobRecord, offset: int, timeout: Duration | None) -> Request[JobLog]:
        if not isinstance(job, JobRecord):
            raise TypeError("log takes a JobRecord, such as one from history(key=...)")
        hub, record = self._hub(), {"id": job.id, "name": job.name, "key": job.key, "stage": job.stage, "attempts": []}
        return self.ask(lambda: hub.log(encode(record), offset), lambda cbor: _log(decode(cbor)), timeout)

    def set_paused(self, job: JobRecord | str, is_paused: bool, timeout: Duration | None) -> Request[None]:
        hub, verb = self._hub(), "pause" if is_paused else "resume"
        if isinstance(job, str):
            return self.ask(lambda: hub.set_paused(job, is_paused), ignore, timeout, effect=f"it may have been {verb}d")
        return self.ask(lambda: hub.control(job.id, job.key, verb), ignore, timeout, effect=f"it may have been {verb}d")

    def set_schedule_paused(self, id: str, is_paused: bool, timeout: Duration | None) -> Request[None]:
        hub, effect = self._hub(), f"it may have been {'paused' if is_paused else 'resumed'}"
        return self.ask(lambda: hub.set_schedule_paused(id, is_paused), ignore, timeout, effect=effect)

    def start_schedule(self, id: str, timeout: Duration | None) -> Request[JobRecord]:
        hub, effect = self._hub(), "the job may have been accepted"
        return self.ask(lambda: hub.start_schedule(id), lambda cbor: _job_record(decode(cbor)), timeout, effect=effect)

    def select(self, action: str, selector: Query, dry_run: bool, timeout: Duration | None, priority: int) -> Selection:
        if not selector:
            raise ValueError("select the jobs, for example with batch=..., name=... or stage=...")
        fields, ask = query(selector), functools.partial(self.ask, timeout=timeout)
        selection = self._hub().selection(encode(fields, "selection"), action, priority, dry_run)
        return Selection(ask, fields, self._peer(), selection, dry_run)

    def upload(
        self, name: str, key: KeyOf | None, allow_empty: bool, timeout: Duration | None, options: JobOptions
    ) -> Upload:
        if allow_empty and options.get("batch") is None:
            raise ValueError("`allow_empty` needs a `batch`")
        submitter = self._hub().submitter(name, encode(job_options(options), "options"), allow_empty)
        return Upload(functools.partial(self.ask, timeout=timeout), submitter, key, allow_empty)

    def terminate(self) -> Operation[None]:
        return Operation(self.node.terminate(), ignore)

    @contextlib.contextmanager
    def closing(self) -> Iterator[None]:
        """Ends the app after the block, however far that has come, and raises `Undelivered` for what may be lost."""
        try:
            try:
                with contextlib.suppress(Closed):
                    yield
            except BaseException:
                if error := self.losses.take():
                    _logs.LOGGER.error("%s", error)
                raise
            if error := self.losses.take():
                raise error
        finally:
            self.node.stop()

    def drain(self, limit: float) -> Operation[int]:
        return Operation(self.node.drain(millis(limit) or 0), decode)


def _stored_outcome(job: dict[str, Any], failure: dict[str, str] | None) -> Outcome:
    record, error = _job_record(job["record"]), None
    if failure:
        error = CLASSES[failure["class"]](failure["message"], failure["reason"])
    elif "result" not in job and record.finished_at:
        error = Expired("the hub's store has lost this outcome", "expired")
    is_ok = "result" in job and error is None
    return Outcome(
        key=record.key,
        argument=decode(job["argument"]) if "argument" in job else None,
        ok=is_ok,
        result=decode(job["result"]) if is_ok else None,
        error=error if isinstance(error, Error) else None,
        record=record,
    )


class JobCore:
    def __init__(self, job: _native.Job, name: str, core: Core) -> None:
        self.job = job
        self.items = Reader(job.next, lambda item: Item(decode(item[1]), *decode(item[0])))
        self._name, self._core = name, core

    def following(self, timeout: Duration | None) -> Limit:
        return self._core.following(timeout, self._name)

    def result(self) -> Operation[Any]:
        return Operation(self.job.result(), decode)

    def state(self) -> Operation[str]:
        names = {"runs": "running", "waits": "queued", "away": "unreachable", "ended": "finished"}
        return Operation(self.job.state(), lambda cbor: names.get(state := decode(cbor)["state"], state))

    def signal(self, kind: str, timeout: Duration | None, value: bytes | None = None) -> Request[None]:
        effect = f"the {kind} may have been delivered"
        request = self._core.ask(lambda: self.job.signal(kind, value), ignore, timeout, effect=effect)
        if self._core.to is None:
            # The job may still be in this app's own queue.
            request.reachable = None
        return request


class Window:
    """The jobs of a `map` that have been started and not yet returned, in input order."""

    def __init__(
        self,
        core: Core,
        name: str,
        key: KeyOf | None,
        size: int,
        timeout: Duration | None,
        idempotent: bool,
        options: JobOptions,
    ) -> None:
        if size < 1:
            raise ValueError("window must be at least 1")
        self._core, self._name, self._key, self._size = core, name, key, size
        self._fields = {"is_key_optional": not key, "is_idempotent": idempotent, "options": job_options(options)}
        self._count = 0
        self._timeout = None if timeout is None else limit_of(timeout)
        self._jobs: deque[tuple[str, object, Operation[Any]]] = deque()

    def start(self) -> Request[None]:
        """Holds the jobs back while the peer is unreachable, if the wait for it has a limit."""
        return self._core.ask(lambda: self._core.node.reachable(None, []), ignore, self._timeout, job=self._name)

    def waits(self) -> Iterator[float]:
        return waits_of(self._core.following(self._timeout, self._name))

    def add(self, argument: object) -> None:
        # Only a keyed job is resubmitted after a restart of its hub.
        key = key_of(self._key, argument) if self._key else str(uuid.uuid4())
        cbor = encode(argument, f"arguments[{self._count}]")
        request = self._core.request(self._name, math.inf, key=key, **self._fields)
        pending = self._core.node.complete(request, cbor)
        self._jobs.append((key, argument, Operation(pending, decode)))
        self._count += 1

    def due(self, is_last: bool) -> Operation[Any] | None:
        """Returns the first job if it has ended, or if no other may start before it has."""
        if self._jobs and (is_last or len(self._jobs) >= self._size or self._jobs[0][2].poll()):
            return self._jobs[0][2]
        return None

    def pop(self) -> Outcome:
        """Raises an error that every other job would get too."""
        key, argument, operation = self._jobs.popleft()
        try:
            return Outcome(key=key, argument=argument, ok=True, result=operation.get())
        except Error as error:
            if not isinstance(error, Failed | Aborted | Expired | BadArgument) and error.reason != "key-in-use":
                raise
            return Outcome(key=key, argument=argument, ok=False, error=error.with_traceback(None))

    def clear(self) -> None:
        if self._jobs:
            self._core.losses.watch()
        self._jobs.clear()
