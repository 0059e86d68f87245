"""The operations that the blocking client and the asyncio one share."""

from __future__ import annotations

import contextlib
import copy
import secrets
import sys
import uuid
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Generic, TypeVar

from . import _logs, _native
from ._errors import CLASSES, Aborted, BadArgument, Error, Expired, Failed, NotFound, Refused, StartError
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
    Selected,
    Submitted,
    reader,
)
from ._values import check_text, decode, encode
from ._waiting import Operation, Reader, ignore

T = TypeVar("T")
Headers = Mapping[str, str]
KeyOf = Callable[[Any], str]

_job_record, _queue, _batch, _log = reader(JobRecord), reader(QueueInfo), reader(BatchInfo), reader(JobLog)


def random_name(prefix: str) -> str:
    return f"{prefix}/{secrets.token_hex(6)}"


class Core:
    """A native app, and the peer that its requests go to."""

    def __init__(self) -> None:
        if (gevent := sys.modules.get("gevent.monkey")) and gevent.is_module_patched("threading"):
            raise StartError("nacp needs real threads, and gevent has replaced them", "module")
        self.node = _native.Node()
        _logs.forward(self.node.logs)
        self.name = ""
        self.addresses: list[str] = []
        #: `None` for whichever app offers a name.
        self.to: str | None = None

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

    def connect(self, target: str, keep_trying: bool) -> Operation[str]:
        def read(cbor: bytes) -> str:
            peer, is_gateway = decode(cbor)
            self.to = None if is_gateway else peer
            return str(peer)

        return Operation(self.node.connect(target, keep_trying), read)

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

    def request(self, name: str, timeout: Duration | None = None, **fields: object) -> bytes:
        if fields.get("key") is not None:
            check_text(fields["key"], "key")
        return encode(
            {"to": self.to, "name": check_text(name, "name"), "timeout": millis(timeout), **fields}, "options"
        )

    def call(self, name: str, argument: object, timeout: Duration | None, headers: Headers | None) -> Operation[Any]:
        request = self.request(name, timeout, headers=headers)
        return Operation(self.node.call(request, encode(argument, "argument")), decode)

    def run(
        self,
        name: str,
        argument: object,
        key: str | None,
        timeout: Duration | None,
        headers: Headers | None,
        options: JobOptions,
    ) -> Operation[JobCore]:
        request = self.request(name, timeout, key=key, headers=headers, options=job_options(options))
        is_stored = key is not None and self.to is not None
        return Operation(self.node.run(request, encode(argument, "argument"), is_stored), JobCore)

    def join(self, name: str, key: str) -> Operation[JobCore]:
        self._peer()
        return Operation(self.node.run(self.request(name, key=key), None, True), JobCore)

    def subscribe(self, pattern: str) -> Operation[Reader[Event]]:
        def read(item: tuple[bytes, bytes]) -> Event:
            return Event(decode(item[1]), *decode(item[0]))

        return Operation(self.node.subscribe(self._peer(), pattern), lambda stream: Reader(stream.next, read))

    def emit(self, name: str, value: object) -> int:
        return self.node.emit(name, encode(value, "event"))

    def links(self) -> list[Link]:
        return [Link(**link) for link in Operation(self.node.links(), decode).wait()]

    def watch_links(self) -> Reader[LinkChange]:
        stream = Operation(self.node.watch_links(), lambda stream: stream).wait()
        return Reader(stream.next, lambda cbor: LinkChange(*decode(cbor)))

    def history(self, selector: Query) -> Pages[JobRecord]:
        def read(cbor: bytes) -> tuple[list[JobRecord], int | None, int]:
            page = decode(cbor)
            return [_job_record(job) for job in page["jobs"]], page.get("next"), 0

        return Pages(self._hub().history, query(selector), read)

    def results(self, selector: Query) -> Pages[Outcome]:
        def read(cbor: bytes) -> tuple[list[Outcome], int | None, int]:
            page, errors = decode(cbor)
            return list(map(_stored_outcome, page["jobs"], errors)), page.get("next"), page["denied"]

        return Pages(self._hub().results, query(selector), read, lambda: self.check_batch(selector))

    def check_batch(self, selector: Query) -> Operation[None] | None:
        """Fails if the selected batch has no jobs, since it is then probably mistyped."""

        def read(cbor: bytes) -> None:
            if not decode(cbor):
                raise NotFound(f"no batch {batch!r} is visible at {self.to}", "no-such-batch")

        batch = selector.get("batch")
        return Operation(self._hub().batches(batch), read) if isinstance(batch, str) else None

    def queues(self) -> Operation[list[QueueInfo]]:
        return Operation(self._hub().queues(), lambda cbor: list(map(_queue, decode(cbor))))

    def batches(self, name: str | None) -> Operation[list[BatchInfo]]:
        return Operation(self._hub().batches(name), lambda cbor: list(map(_batch, decode(cbor))))

    def log(self, job: JobRecord, offset: int) -> Operation[JobLog]:
        if not isinstance(job, JobRecord):
            raise TypeError("log takes a JobRecord, such as one from history(key=...)")
        record = {"id": job.id, "name": job.name, "key": job.key, "stage": job.stage, "attempts": []}
        return Operation(self._hub().log(encode(record), offset), lambda cbor: _log(decode(cbor)))

    def control(self, job: JobRecord, kind: str) -> Operation[None]:
        return Operation(self._hub().control(job.id, job.key, kind), ignore)

    def set_paused(self, name: str, is_paused: bool) -> Operation[None]:
        return Operation(self._hub().set_paused(name, is_paused), ignore)

    def select(self, action: str, selector: Query, dry_run: bool, priority: int = 0) -> Operation[Selected]:
        if not selector:
            raise ValueError("select the jobs, for example with batch=..., name=... or stage=...")
        pending = self._hub().select(encode(query(selector), "selection"), action, priority, dry_run)
        return Operation(pending, lambda cbor: Selected(*decode(cbor)))

    def upload(self, name: str, key: KeyOf | None, options: JobOptions) -> Upload:
        return Upload(self._hub().submitter(name, encode(job_options(options), "options")), key)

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
    def __init__(self, job: _native.Job) -> None:
        self.job = job
        self.items = Reader(job.next, lambda item: Item(decode(item[1]), *decode(item[0])))

    def result(self) -> Operation[Any]:
        return Operation(self.job.result(), decode)

    def state(self) -> Operation[str]:
        names = {"runs": "running", "waits": "queued", "away": "unreachable", "ended": "finished"}
        return Operation(self.job.state(), lambda cbor: names.get(state := decode(cbor)["state"], state))

    def signal(self, kind: str, value: bytes | None = None) -> Operation[None]:
        return Operation(self.job.signal(kind, value), ignore)


class Pages(Generic[T]):
    """Follows a hub's cursor."""

    def __init__(
        self,
        fetch: Callable[[bytes], _native.Pending],
        fields: dict[str, object],
        read: Callable[[bytes], tuple[list[T], int | None, int]],
        check: Callable[[], Operation[None] | None] = lambda: None,
    ) -> None:
        self._fetch, self._fields, self._read = fetch, fields, read
        #: Starts the operation that must succeed before the first page.
        self.check = check
        self._is_done, self._denied = False, 0

    def next(self) -> Operation[list[T]] | None:
        if not self._is_done:
            return Operation(self._fetch(encode(self._fields, "selection")), self._advance)
        if self._denied:
            raise Refused(f"{self._denied} jobs were left out, since this app may not watch them", "forbidden")
        return None

    def _advance(self, cbor: bytes) -> list[T]:
        items, cursor, denied = self._read(cbor)
        self._fields["cursor"], self._is_done, self._denied = cursor, cursor is None, self._denied + denied
        return items


def check_many(arguments: object, key: object) -> None:
    if isinstance(arguments, str | bytes | Mapping):
        raise TypeError(f"arguments has one item for each job, so put this {type(arguments).__name__} in a list")
    if key is not None and not callable(key):
        raise TypeError("key must be a function that returns the key of an argument")


def _key_of(key: KeyOf, argument: object) -> str:
    value = key(argument)
    if not isinstance(value, str):
        raise TypeError(f"key must return a str, not {type(value).__qualname__}")
    return value


class Upload:
    """Collects jobs for the native submitter, so that Python waits once for each request."""

    def __init__(self, submitter: _native.Submitter, key: KeyOf | None) -> None:
        self._submitter, self._key = submitter, key
        self._jobs: list[tuple[str | None, bytes]] = []
        self._bytes = self._count = 0
        self._counts: list[Any] = [0, 0, 0, []]

    def add(self, argument: object) -> bool:
        """Returns whether it is time to flush."""
        cbor = encode(argument, f"arguments[{self._count}]")
        self._jobs.append((self._key and _key_of(self._key, argument), cbor))
        self._bytes, self._count = self._bytes + len(cbor), self._count + 1
        return len(self._jobs) >= 1000 or self._bytes >= 1 << 20

    def flush(self) -> Operation[None]:
        jobs, self._jobs, self._bytes = self._jobs, [], 0
        return Operation(self._submitter.add(jobs), lambda cbor: setattr(self, "_counts", decode(cbor)))

    def report(self) -> Submitted:
        created, existing, conflicts, keys = self._counts
        if conflicts:
            message = f"{conflicts} jobs were left out, since their keys are in use with other arguments: {keys[:5]}"
            raise Refused(f"{message}; {created} were created, and {existing} existed", "key-in-use")
        return Submitted(created, existing)


class Window:
    """The jobs of a `map` that have been started and not yet returned, in input order."""

    def __init__(self, core: Core, name: str, key: KeyOf | None, size: int, options: JobOptions) -> None:
        if size < 1:
            raise ValueError("window must be at least 1")
        self._core, self._name, self._key, self._size = core, name, key, size
        self._options, self._count = job_options(options), 0
        self._jobs: deque[tuple[str, object, Operation[Any]]] = deque()

    def add(self, argument: object) -> None:
        # Only a keyed job is resubmitted after a restart of its hub.
        key = _key_of(self._key, argument) if self._key else str(uuid.uuid4())
        cbor = encode(argument, f"arguments[{self._count}]")
        pending = self._core.node.complete(self._core.request(self._name, key=key, options=self._options), cbor)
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
        self._jobs.clear()
