"""How a handler's run has ended, and how its request learns of that."""

import asyncio
import logging
import os
import traceback
from collections.abc import Iterator
from typing import Any

from . import _logs, _native
from ._context import About, Backend
from ._errors import BadArgument, Failed, Interrupted, PermanentError
from ._values import printable

#: `ok` and the result, or one of `failed`, `raised`, `bad-argument`, `permanent`, `unavailable` and `handed-back` and the message.
#: That of `raised` is an unexpected exception's, which may quote a secret, and so is withheld from outsiders.
Ending = tuple[str, Any]

FAILURES = ("failed", "raised")

# In characters. A longer error might not fit into a response.
_MAX_ERROR = 16384

_MAX_TRACEBACKS = 32


class Unavailable(Exception):
    """The worker cannot run the job, which goes to another at no cost."""


def ending_of(about: About, backend: Backend, error: BaseException) -> Ending:
    """Also logs the error, unless the handler has only been stopped or has refused its argument."""
    if isinstance(error, Unavailable):
        return "unavailable", str(error)
    if isinstance(error, asyncio.CancelledError):
        return "failed", "the handler was cancelled"
    leaves = list(_leaves(error))
    is_expected = all(isinstance(leaf, Interrupted | BadArgument) for leaf in leaves)
    if not is_expected:
        _log(about, backend, error)
    # If no retry can fix one part of a group, none can fix the job.
    for leaf in leaves:
        if isinstance(leaf, BadArgument):
            return "bad-argument", printable(str(leaf))
        if isinstance(leaf, PermanentError):
            return "permanent", printable(str(leaf) or type(leaf).__name__)
    if is_expected or _is_for_caller(error):
        return "failed", printable(str(leaves[0]) or type(leaves[0]).__name__)
    return "raised", printable("".join(traceback.format_exception_only(error)).strip())


def _is_for_caller(error: BaseException) -> bool:
    """One with a reason comes from a request that the handler has made."""
    return isinstance(error, Failed | BadArgument) and not error.reason


def _leaves(error: BaseException) -> Iterator[BaseException]:
    # By name, since on Python 3.10 the class comes from the package `exceptiongroup`.
    is_group = any(cls.__name__ == "BaseExceptionGroup" for cls in type(error).__mro__)
    members = getattr(error, "exceptions", ()) if is_group else ()
    if not members:
        yield error
    for member in members:
        yield from _leaves(member)


def _log(about: About, backend: Backend, error: BaseException) -> None:
    # The frames of this package say nothing about the handler.
    frames, package = error.__traceback__, os.path.dirname(__file__)
    while frames and frames.tb_next and os.path.dirname(frames.tb_frame.f_code.co_filename) == package:
        frames = frames.tb_next
    error = error.with_traceback(frames)
    if about.is_job:
        backend.send("log", printable("".join(_tracebacks(error, set()))))
    _logs.report(logging.WARNING, f"{about.name} has failed{about.key_suffix}", error)


def _tracebacks(error: BaseException, seen: set[int]) -> Iterator[str]:
    """Leaves out the messages of unexpected exceptions, since the job's owner reads its log even if it is an outsider."""
    seen.add(id(error))
    cause = error.__cause__ or (None if error.__suppress_context__ else error.__context__)
    for earlier in [cause, *_leaves(error)]:
        if earlier is not None and id(earlier) not in seen and len(seen) < _MAX_TRACEBACKS:
            yield from _tracebacks(earlier, seen)
    if error.__traceback__:
        yield "Traceback (most recent call last):\n"
        yield from traceback.format_tb(error.__traceback__)
    yield f"{type(error).__name__}: {error}\n" if _is_for_caller(error) else f"{type(error).__name__}\n"


def finish(call: _native.Call, ending: Ending) -> None:
    kind, value = ending
    if kind == "ok":
        call.succeed(value)
    else:
        call.fail(kind, value[:_MAX_ERROR])
