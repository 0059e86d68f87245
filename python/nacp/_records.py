"""What calls return. Dates are in UTC, by the hub's clock."""

import dataclasses
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, TypeVar

from ._errors import Error
from ._options import Stage

T = TypeVar("T")


@dataclass(frozen=True, kw_only=True)
class Attempt:
    """One run of a hub's job on a worker."""

    number: int
    worker: str
    started_at: datetime
    ended_at: datetime | None = None
    #: `succeeded`, `failed`, `aborted`, `timed-out`, `lost` or `handed-over`.
    end: str | None = None
    error: str | None = None


@dataclass(frozen=True, kw_only=True)
class JobRecord:
    """A job at a hub."""

    id: str
    name: str
    key: str
    #: The app that submitted it.
    caller: str
    stage: Stage
    submitted_at: datetime
    finished_at: datetime | None = None
    #: When a delayed job will be queued.
    retry_at: datetime | None = None
    start_at: datetime | None = None
    priority: int = 0
    concurrency_key: str | None = None
    batches: list[str] = field(default_factory=list)
    #: The batch of its `after` or `after_any`.
    after: str | None = None
    #: Why it makes no progress: `delay`, `dependency`, `paused-queue`, `no-worker`, `limit`, `rate`, `busy-workers`,
    #: `previous-attempt` or `unreachable-worker`. Later hubs may give other reasons.
    wait_reason: str | None = None
    #: Its queue position, from 1.
    place: int | None = None
    progress: Any = None
    #: The first 512 bytes of its error.
    error: str | None = None
    #: The last ten, oldest first.
    attempts: list[Attempt]


@dataclass(frozen=True, kw_only=True)
class JobLog:
    """The end of a job's log. Pass `end` as the next offset to follow it."""

    text: str
    start: int
    end: int
    is_finished: bool


@dataclass(frozen=True, kw_only=True)
class _Counts:
    queued: int
    delayed: int
    paused: int
    running: int
    succeeded: int
    failed: int
    aborted: int

    @property
    def unfinished(self) -> int:
        """The jobs without an outcome."""
        return self.queued + self.delayed + self.paused + self.running


@dataclass(frozen=True, kw_only=True)
class BatchInfo(_Counts):
    """The retained jobs of a batch that have one job name, by stage."""

    name: str
    job: str
    submitted_at: datetime
    #: The outcomes that have expired or been evicted, and are in no other count.
    lost: int = 0
    #: How many of those were not successes.
    lost_unsuccessful: int = 0


@dataclass(frozen=True, kw_only=True)
class WorkerInfo:
    """A worker's share of one job name."""

    app: str
    running: int
    slots: int
    #: Such a worker keeps its attempts until its lease ends.
    is_unreachable: bool = False


@dataclass(frozen=True, kw_only=True)
class ScheduleInfo:
    """The state of a schedule."""

    id: str
    recurrence: str
    next_at: datetime | None = None
    last_at: datetime | None = None
    skipped: int
    is_paused: bool = False


@dataclass(frozen=True, kw_only=True)
class QueueInfo(_Counts):
    """The jobs of one name at a hub, by stage, with its workers and schedules."""

    name: str
    is_paused: bool = False
    concurrency: int | None = None
    concurrency_per_key: int | None = None
    rate: str | None = None
    rate_per_key: str | None = None
    workers: list[WorkerInfo]
    schedules: list[ScheduleInfo] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """A job of `map` or `results`."""

    key: str
    #: From `map`, the input itself. From `results`, `None` if the hub has not kept it or withholds it.
    argument: Any
    #: Whether the job has succeeded. Otherwise it has an `error`, or `results` has found it unfinished.
    ok: bool
    result: Any = None
    error: Error | None = None
    #: Only from `results`.
    record: JobRecord | None = None


@dataclass(frozen=True)
class Submitted:
    """What `submit` has done."""

    created: int
    #: The jobs that the hub already had, in any stage.
    existing: int


@dataclass(frozen=True)
class Selected:
    """What a bulk action has done, or would do in a dry run."""

    applied: int
    #: The jobs that it could not change, such as those that were already aborted, or that another batch keeps.
    skipped: int
    #: The jobs that this app may not change.
    denied: int
    #: Whether nothing has matched, and the hub does not know the `name`. Equality ignores this.
    is_unknown_name: bool = field(default=False, kw_only=True, compare=False)


@dataclass(frozen=True)
class Item:
    """A progress update or a part from a job."""

    value: Any
    is_part: bool
    #: How many were lost before it; `None` if that is unknown.
    missed: int | None
    part_number: int | None
    #: Whether this part has been seen before the job resumed from an earlier checkpoint.
    is_repeat: bool


@dataclass(frozen=True)
class Event:
    """An event from a subscription."""

    value: Any
    name: str
    publisher: str
    #: How many were lost before it; `None` if that is unknown.
    missed: int | None


@dataclass(frozen=True, kw_only=True)
class Link:
    """A peer, with what it offers. While it is offline, messages wait for it."""

    app: str
    state: Literal["online", "offline"]
    is_gateway: bool
    jobs: list[str]
    abilities: list[str]


@dataclass(frozen=True)
class LinkChange:
    """A change of a link's state."""

    app: str
    state: Literal["online", "offline", "dropped"]
    cause: str


def reader(cls: type[T]) -> Callable[[dict[str, Any]], T]:
    """Returns a function that makes a record from its wire form, without the fields that it does not know."""
    plan = []
    for each in dataclasses.fields(cls):  # type: ignore[arg-type]
        wire = "from" if each.name == "caller" else re.sub("_(.)", lambda match: match[1].upper(), each.name)
        plan.append((each.name, wire, _date if each.name.endswith("_at") else _NESTED.get(each.name)))
    return lambda fields: cls(
        **{name: read(fields[wire]) if read else fields[wire] for name, wire, read in plan if wire in fields}
    )


_EPOCH = datetime.fromtimestamp(0, timezone.utc)


def _date(millis: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=millis)


def _each(cls: type) -> Callable[[Any], Any]:
    read: Callable[[Any], Any] = reader(cls)
    return lambda items: [read(item) for item in items]


_NESTED: dict[str, Callable[[Any], Any]] = {}
_NESTED.update(attempts=_each(Attempt), workers=_each(WorkerInfo), schedules=_each(ScheduleInfo))
