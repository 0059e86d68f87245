"""What callers pass as options, and its form in the native module. Durations are seconds or a `timedelta`."""

import math
import os
import secrets
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, TypedDict

from ._values import decode, encode

Duration = float | timedelta
Path = str | os.PathLike[str]
Stage = Literal["queued", "delayed", "paused", "running", "succeeded", "failed", "aborted"]


class JobOptions(TypedDict, total=False):
    """How a hub schedules a job. Any other peer refuses a job that has one of these."""

    #: Higher first. The default is 0.
    priority: int | None
    #: The job starts no sooner than this, or than `start_at`, which needs a time zone.
    delay: Duration | None
    start_at: datetime | None
    #: Keys take turns, and each is limited by the queue's `concurrency_per_key`.
    concurrency_key: str | None
    batch: str | None
    #: The job waits for the earlier jobs of this batch, and fails with `dependency-failed` unless all succeed.
    after: str | None
    #: As `after`, but the job starts however those have ended.
    after_any: str | None


class Query(TypedDict, total=False):
    """Selects jobs of a hub. All given fields must match."""

    name: str
    batch: str
    key: str
    id: str
    stage: Stage | Sequence[Stage]
    #: The most time since the job was submitted.
    max_age: Duration


@dataclass(frozen=True, kw_only=True)
class Tls:
    """The files for `tls://` and `wss://`. Without any, the system's CAs are trusted."""

    #: A folder from `nacp-cli keys`, with the CA and this app's certificate and key.
    keys: Path | None = None
    ca: Path | None = None
    #: A certificate chain and its private key.
    identity: tuple[Path, Path] | None = None


class ConnectOptions(TypedDict, total=False):
    """How an app identifies itself."""

    #: Its id. `team/*` generates one with that prefix. By default it is random.
    name: str | None
    #: The secret that it presents. It is sent only over TLS or locally, unless `expose_auth` is set.
    auth: str | None
    expose_auth: bool
    tls: Tls | None
    #: An HTTP proxy for `ws://` and `wss://`: its URL, or `env` for `https_proxy` and the related variables.
    proxy: str | None
    #: Whether to use the timeouts for a link that is slow or paid by the byte. Set it on both sides.
    metered: bool
    #: Whether to follow the original lifecycle: each unacknowledged request is replayed to a restarted peer, and a full queue evicts.
    strict: bool


class ServeOptions(ConnectOptions, total=False):
    """How an app accepts connections."""

    #: Addresses such as `127.0.0.1:7421`. Beyond loopback they need `secrets`, or a `tls` with a CA for client certificates.
    listen: str | Sequence[str] | None
    #: The secret of each app id or prefix that may connect. Each has its own jobs and keys, as does each certificate.
    secrets: Mapping[str, str] | None
    #: The ids or prefixes that may be given work. By default, an app that needs a credential may not.
    workers: Sequence[str] | None
    #: The ids or prefixes that may list and control everybody's jobs, and subscribe.
    operators: Sequence[str] | None
    #: The ids or prefixes that may subscribe, if apps need a credential.
    subscribers: Sequence[str] | None
    #: How long outcomes are retained: by default 24 hours at a worker, and 7 days at a hub.
    keep_results: Duration | None


class WorkOptions(ServeOptions, total=False):
    """How an app serves its handlers."""

    #: How many jobs of each name run at once, unless the handler says otherwise. The default is 1.
    threads: int
    #: Runs `def` jobs in so many supervised processes. The app must then be given as `"module:attribute"`.
    processes: int
    #: Replaces a process once it has run so many jobs.
    max_jobs_per_process: int | None
    #: Replaces a process that has more resident bytes than this after a job. It never ends a running job.
    max_memory_per_process: int | None
    #: How long an interrupted job has to stop before its process is killed or it is abandoned. The default is 10 s.
    kill_after: Duration
    #: A file in which keyed jobs survive restarts of this worker, without a hub. The worker then needs a fixed `name`.
    store: Path | None
    #: The ids or prefixes of the hubs behind its gateway whose jobs it takes. A local hub, or the target itself, needs no entry.
    hubs: Sequence[str] | None
    #: Connects in the background, for as long as the target is unreachable.
    keep_trying: bool
    #: Once it has connected, a refusal does not stop the worker. It retries with delays of up to 15 minutes.
    forever: bool


@dataclass(frozen=True, kw_only=True)
class Queue:
    """The retry policy and the limits of one job name at an embedded hub."""

    retries: int = 0
    #: It doubles with each further retry.
    retry_delay: Duration = 1.0
    attempt_timeout: Duration | None = None
    concurrency: int | None = None
    #: A limit of 1 is not a mutex: an attempt on an unreachable worker can overlap the one that replaces it.
    concurrency_per_key: int | None = None
    #: How often attempts start on all workers together, evenly spaced, such as `5/s` or `3/10min`.
    rate: str | None = None
    #: The same for each concurrency key.
    rate_per_key: str | None = None


@dataclass(frozen=True)
class Schedule:
    """A job that an embedded hub submits at each tick of `cron`, or at each multiple of `every`."""

    job: str
    argument: Any = field(default_factory=dict)
    cron: str | None = None
    timezone: str = "UTC"
    every: Duration | None = None
    options: JobOptions = field(default_factory=lambda: JobOptions())


class HubOptions(ServeOptions, total=False):
    """How an embedded hub runs."""

    schedules: Mapping[str, Schedule]
    #: How long a worker may be unreachable before another resumes its jobs. The default is 30 s.
    lease: Duration | None


def check_names(options: Mapping[str, object], known: Any) -> None:
    """A misspelt option must not be ignored."""
    for name in options:
        if name not in known.__annotations__:
            raise TypeError(f"unexpected keyword argument {name!r}; expected {', '.join(known.__annotations__)}")


def seconds(duration: Duration) -> float:
    value = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not isinstance(value, int | float):
        raise TypeError(f"a duration is a number of seconds or a timedelta, not {duration!r}")
    if not 0 <= value < math.inf:
        raise ValueError(f"a duration must be finite and not negative, not {duration!r}")
    return value


def millis(duration: Duration | None) -> int | None:
    return None if duration is None else math.ceil(round(seconds(duration) * 1000, 6))


def _date(moment: datetime | None) -> int | None:
    if moment is None:
        return None
    if moment.utcoffset() is None:
        raise ValueError("start_at needs a time zone, such as datetime.timezone.utc")
    return millis(max(moment - datetime.fromtimestamp(0, timezone.utc), timedelta()))


def job_options(options: JobOptions) -> dict[str, object]:
    check_names(options, JobOptions)
    fields = {
        "priority": options.get("priority"),
        "delayMs": millis(options.get("delay")),
        "startAt": _date(options.get("start_at")),
        "concurrencyKey": options.get("concurrency_key"),
        "batch": options.get("batch"),
        "after": options.get("after"),
        "afterAny": options.get("after_any"),
    }
    return {name: value for name, value in fields.items() if value is not None}


def query(selector: Query) -> dict[str, object]:
    check_names(selector, Query)
    fields: dict[str, Any] = dict(selector)
    if fields.get("stage") and not isinstance(fields["stage"], str):
        fields["stage"] = list(fields["stage"])
    for name, value in fields.items():
        # An unset variable must not widen a selection.
        if value is None or (name == "stage" and not value):
            raise ValueError(f"{name} must not be empty: leave it out to match every job")
    stage = fields.pop("stage", [])
    fields["stages"] = [stage] if isinstance(stage, str) else stage
    if "max_age" in fields:
        fields["maxAgeMs"] = millis(fields.pop("max_age"))
    return fields


def _strings(value: str | Iterable[str] | None) -> list[str]:
    return [value] if value and isinstance(value, str) else list(value or [])


def settings(options: Mapping[str, Any], default_name: str) -> dict[str, object]:
    """A `default_name` that ends in a slash gets 12 random hex digits, the fewest that a server trusts to be unguessable."""
    is_generated = not options.get("name") and default_name.endswith("/")
    return {
        "name": options.get("name") or default_name + (secrets.token_hex(6) if is_generated else ""),
        "is_generated": is_generated,
        "auth": options.get("auth"),
        "expose_auth": options.get("expose_auth", False),
        "proxy": options.get("proxy") or None,
        "metered": options.get("metered", False),
        "strict": options.get("strict", False),
        "tls": options.get("tls"),
        "listen": _strings(options.get("listen")),
        "secrets": options.get("secrets"),
        "granted": {
            **{it: _strings(options.get(it)) for it in ("hubs", "operators", "subscribers")},
            "workers": None if options.get("workers") is None else _strings(options["workers"]),
        },
        "store": options.get("store"),
        "keep_results": millis(options.get("keep_results")),
    }


def hub_settings(store: Path, jobs: Iterable[str] | Mapping[str, Queue], options: HubOptions) -> dict[str, object]:
    check_names(options, HubOptions)
    names = [jobs] if isinstance(jobs, str) else jobs
    queues = names if isinstance(names, Mapping) else dict.fromkeys(names, Queue())
    hub = {
        "jobs": {
            name: {**vars(it), "retry_delay": millis(it.retry_delay), "attempt_timeout": millis(it.attempt_timeout)}
            for name, it in queues.items()
        },
        "schedules": {
            name: {
                **vars(it),
                "argument": decode(encode(it.argument, f"the argument of {name!r}")),
                "every": millis(it.every),
                "options": job_options(it.options),
            }
            for name, it in options.get("schedules", {}).items()
        },
        "lease": millis(options.get("lease")),
    }
    return {**settings({"listen": "127.0.0.1:0", **options, "store": os.fspath(store)}, "hub"), "hub": hub}
