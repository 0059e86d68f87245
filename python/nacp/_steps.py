"""The calls to a hub that take several requests. A timeout applies to each of those, so that it does not limit their number."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping
from typing import Any, Generic, Protocol, TypeVar

from . import _native
from ._errors import Error, Expired, NotFound, Refused
from ._records import Selected, Submitted
from ._timeouts import Request
from ._values import decode, encode

T = TypeVar("T")
KeyOf = Callable[[Any], str]


class Ask(Protocol):
    def __call__(
        self, send: Callable[[], _native.Pending], read: Callable[[bytes], T], *, effect: str = "", done: str = ""
    ) -> Request[T]: ...


def _describe_unknown(selector: Mapping[str, object], field: str, hub: str) -> str:
    """Describes a `name` or a `batch` that is probably mistyped."""
    return f"no {'batch' if field == 'batch' else 'job name'} {selector.get(field)!r} is visible at {hub}"


class _Selecting:
    def __init__(self, ask: Ask, fields: dict[str, object], hub: str, needs_batch: bool) -> None:
        self._ask, self._fields, self._hub = ask, fields, hub
        #: Whether an unknown batch is an error. After the first response it means that the batch has gone meanwhile.
        self._needs_batch = needs_batch
        #: What the native module has made of all responses so far.
        self._state: dict[str, Any] = {}

    def _note(self, state: dict[str, Any]) -> None:
        if self._needs_batch and state["isUnknownBatch"]:
            raise NotFound(_describe_unknown(self._fields, "batch", self._hub), "no-such-batch")
        self._needs_batch, self._state = False, state

    def _mistakes(self) -> list[str]:
        """A hub can still have jobs of a name that it no longer serves."""
        flags = {"batch": "isUnknownBatch", "name": "isUnknownName"}
        return [] if self._state["hasJobs"] else [field for field, flag in flags.items() if self._state[flag]]


class Pages(_Selecting, Generic[T]):
    """Asks for page after page, and then raises an error for what they have lacked."""

    def __init__(
        self,
        ask: Ask,
        fields: dict[str, object],
        hub: str,
        fetch: Callable[[bytes, bytes], _native.Pending],
        read: Callable[..., T],
        *,
        needs_batch: bool,
    ) -> None:
        super().__init__(ask, fields, hub, needs_batch)
        self._fetch, self._read = fetch, read

    def next(self) -> Request[list[T]] | None:
        paging, batch = self._state, self._fields.get("batch")
        if not paging.get("isDone"):
            fields = encode(self._fields, "selection")
            return self._ask(lambda: self._fetch(fields, encode(paging)), self._advance)
        for field in self._mistakes():
            warnings.warn(_describe_unknown(self._fields, field, self._hub), stacklevel=3)
        if paging["isStalled"]:
            raise Error("the hub's pages do not advance", "malformed")
        if paging["denied"]:
            raise Refused(f"{paging['denied']} jobs were left out, since this app may not watch them", "forbidden")
        if paging["lost"]:
            raise Expired(f"{paging['lost']} outcomes of the batch {batch!r} have expired or been evicted", "expired")
        if paging["hasJobs"] and paging["isUnknownBatch"]:
            raise Expired(f"the rest of the batch {batch!r} is gone from the hub", "expired")
        return None

    def _advance(self, cbor: bytes) -> list[T]:
        *columns, paging = decode(cbor)
        items = list(map(self._read, *columns))
        self._note(paging)
        return items


class Selection(_Selecting):
    """Applies a bulk action step by step."""

    def __init__(
        self,
        ask: Ask,
        fields: dict[str, object],
        hub: str,
        selection: _native.Selection,
        is_dry_run: bool,
    ) -> None:
        super().__init__(ask, fields, hub, needs_batch=True)
        self._selection, self._is_dry_run = selection, is_dry_run
        self.report = Selected(0, 0, 0)

    def next(self) -> Request[None] | None:
        if self._state.get("isDone"):
            for field in self._mistakes():
                warnings.warn(_describe_unknown(self._fields, field, self._hub), stacklevel=4)
            return None
        if self._is_dry_run:
            return self._ask(self._selection.step, self._advance)
        done = f"{self.report.applied} jobs were changed" if self.report.applied else ""
        effect = f"{'more' if done else 'some'} jobs may have been changed"
        return self._ask(self._selection.step, self._advance, effect=effect, done=done)

    def _advance(self, cbor: bytes) -> None:
        step = decode(cbor)
        self._note(step)
        self.report = Selected(*step["counts"], is_unknown_name="name" in self._mistakes())


def check_many(arguments: object, key: object) -> None:
    if isinstance(arguments, str | bytes | Mapping):
        raise TypeError(f"arguments has one item for each job, so put this {type(arguments).__name__} in a list")
    if key is not None and not callable(key):
        raise TypeError("key must be a function that returns the key of an argument")


def key_of(key: KeyOf, argument: object) -> str:
    value = key(argument)
    if not isinstance(value, str):
        raise TypeError(f"key must return a str, not {type(value).__qualname__}")
    return value


class Upload:
    """Collects jobs for the native submitter, so that Python waits once for each request."""

    def __init__(self, ask: Ask, submitter: _native.Submitter, key: KeyOf | None, allow_empty: bool) -> None:
        self._ask, self._submitter, self._key, self._allow_empty = ask, submitter, key, allow_empty
        self._jobs: list[tuple[str | None, bytes]] = []
        self._bytes = self._count = 0
        self._counts: list[Any] = [0, 0, 0, []]

    def add(self, argument: object) -> Request[None] | None:
        """Returns a request once it is full."""
        cbor = encode(argument, f"arguments[{self._count}]")
        self._jobs.append((self._key and key_of(self._key, argument), cbor))
        self._bytes, self._count = self._bytes + len(cbor), self._count + 1
        return self.flush() if len(self._jobs) >= 1000 or self._bytes >= 1 << 20 else None

    def flush(self) -> Request[None] | None:
        jobs, self._jobs, self._bytes = self._jobs, [], 0
        if not jobs and (self._count or not self._allow_empty):
            return None
        earlier = self._count - len(jobs)
        stored = f"{len(jobs)} {'more ' if earlier else ''}jobs" if jobs else "the empty batch"
        return self._ask(
            lambda: self._submitter.add(jobs),
            lambda cbor: setattr(self, "_counts", decode(cbor)),
            effect=f"{stored} may have been stored",
            done=f"the first {earlier} jobs were submitted" if earlier else "",
        )

    def report(self) -> Submitted:
        created, existing, conflicts, keys = self._counts
        if conflicts:
            why = "their keys are in use with other arguments or by evicted results"
            message = f"{conflicts} jobs were left out, since {why}: {keys[:5]}"
            raise Refused(f"{message}; {created} were created, and {existing} existed", "key-in-use")
        return Submitted(created, existing)
