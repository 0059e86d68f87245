"""An app's handlers, and how one is called."""

from __future__ import annotations

import asyncio
import importlib
import inspect
import logging
import os
import sys
import traceback
import typing
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple, TypeVar, overload

from . import _logs, _native
from ._context import About, AsyncJobContext, Backend, Context, JobContext, NativeBackend
from ._convert import converter, record
from ._errors import BadArgument, Interrupted, StartError
from ._values import Misfit, decode, encode, printable

F = TypeVar("F", bound=Callable[..., Any])

#: `ok` and the result, or `failed` or `bad-argument` and the message.
Ending = tuple[str, Any]

# In characters. A longer error might not fit into a response.
_MAX_ERROR = 16384


class Offer(NamedTuple):
    """What an app needs to know of a handler without importing it."""

    name: str
    description: str
    is_job: bool
    is_async: bool
    concurrency: int | None


class App:
    """A set of handlers, for `nacp.work` or `python -m nacp work`.

    A handler is a `def` or an `async def`. Its first parameter is the context if it is named `ctx` or annotated as one. One
    further parameter receives the whole argument, and several receive the fields of a map. Annotations convert and check them.
    """

    def __init__(self) -> None:
        self._handlers: dict[tuple[str, bool], Handler] = {}

    @overload
    def job(self, function: F, /) -> F: ...
    @overload
    def job(self, /, *, name: str | None = None, concurrency: int | None = None) -> Callable[[F], F]: ...
    def job(self, function: Any = None, /, *, name: str | None = None, concurrency: int | None = None) -> Any:
        """Registers a job, by default under the function's name. This worker runs `concurrency` of them at once."""
        if concurrency is not None and concurrency < 1:
            raise ValueError("concurrency must be at least 1")
        return self._register(function, name, True, concurrency)

    @overload
    def ability(self, function: F, /) -> F: ...
    @overload
    def ability(self, /, *, name: str | None = None) -> Callable[[F], F]: ...
    def ability(self, function: Any = None, /, *, name: str | None = None) -> Any:
        """Registers an ability: a short call without progress or durability. Up to 32 `def` abilities run at once."""
        return self._register(function, name, False, None)

    def _register(self, function: Any, name: str | None, is_job: bool, concurrency: int | None) -> Any:
        if function is None:
            return lambda function: self._register(function, name, is_job, concurrency)
        if not callable(function):
            raise TypeError(f"expected a function, not {function!r}: pass a name as name=...")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("a handler cannot be a generator: send each item with ctx.part")
        name = name or function.__name__
        if (name, is_job) in self._handlers:
            raise ValueError(f"two handlers are named {name!r}")
        description = (inspect.getdoc(function) or name).partition("\n")[0]
        offer = Offer(name, description, is_job, inspect.iscoroutinefunction(function), concurrency)
        self._handlers[name, is_job] = Handler(offer, function)
        return function


def offers(app: App) -> list[Offer]:
    """Also checks the annotations, which may refer to classes that were defined after their handlers."""
    for handler in app._handlers.values():
        try:
            _ = handler.bind
        except (NameError, TypeError) as error:
            raise TypeError(f"the handler {handler.offer.name!r}: {error}") from None
    return [handler.offer for handler in app._handlers.values()]


def find(app: App, about: About) -> Handler:
    return app._handlers[about.name, about.is_job]


def load(spec: str) -> App:
    """Imports `module:attribute` or `path.py:attribute`. The attribute is `app` by default."""
    module, _, attribute = spec.partition(":")
    if module.endswith(".py"):
        folder, module = os.path.split(os.path.abspath(module.removesuffix(".py")))
        sys.path.insert(0, folder)
    try:
        imported = importlib.import_module(module)
    except ModuleNotFoundError as error:
        if not f"{module}.".startswith(f"{error.name}."):
            raise
        raise StartError(f"there is no module {module!r} in {os.getcwd()} or on the path", "module") from None
    app = getattr(imported, attribute or "app", None)
    if not isinstance(app, App):
        raise StartError(f"{module}.{attribute or 'app'} is not a nacp.App", "module")
    return app


@dataclass
class Handler:
    offer: Offer
    function: Callable[..., Any]

    @cached_property
    def bind(self) -> Callable[[Context, Any], Any]:
        """Returns a function that calls the handler with a context and a decoded argument."""
        variadic = (inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD)
        parameters = [it for it in inspect.signature(self.function).parameters.values() if it.kind not in variadic]
        first = parameters[0] if parameters else None
        takes_context = first is not None and (first.name == "ctx" or self._is_context(first))
        read = self._reader(parameters[takes_context:])

        def call(ctx: Context, value: Any) -> Any:
            try:
                positional, named = read(value)
            except Misfit as misfit:
                raise BadArgument(misfit.describe("argument")) from None
            return self.function(*([ctx] if takes_context else []), *positional, **named)

        return call

    def _annotation(self, parameter: inspect.Parameter) -> Any:
        """Resolves one annotation, since others, such as the return type, may exist only for a type checker."""
        if parameter.annotation is parameter.empty:
            return Any
        holder = type("Holder", (), {"__annotations__": {"it": parameter.annotation}})
        function = inspect.unwrap(getattr(self.function, "func", self.function))
        return typing.get_type_hints(holder, getattr(function, "__globals__", {}), {})["it"]

    def _is_context(self, parameter: inspect.Parameter) -> bool:
        return self._annotation(parameter) in (Context, JobContext, AsyncJobContext)

    def _reader(self, parameters: list[inspect.Parameter]) -> Callable[[Any], tuple[list[Any], dict[str, Any]]]:
        converters = {it.name: converter(self._annotation(it)) for it in parameters}
        if not parameters:
            return lambda _: ([], {})
        if len(parameters) > 1 or parameters[0].kind is inspect.Parameter.KEYWORD_ONLY:
            fields = record(converters, [it.name for it in parameters if it.default is it.empty])
            return lambda value: ([], fields(value))
        [only], [convert] = parameters, converters.values()

        def read(value: Any) -> tuple[list[Any], dict[str, Any]]:
            # A call without an argument, and JavaScript's `null`, arrive as an empty map.
            if value == {} and only.default is not only.empty:
                return [], {}
            try:
                return [convert(value)], {}
            except Misfit as misfit:
                if value != {}:
                    raise
                try:
                    return [convert(None)], {}
                except Misfit:
                    raise misfit from None

        return read

    def run(self, about: About, backend: Backend, argument: bytes) -> Ending:
        ctx = JobContext(about, backend) if about.is_job else Context(about, backend)
        try:
            with _logs.captured(ctx.log if isinstance(ctx, JobContext) else None):
                return "ok", encode(self.bind(ctx, _decode_argument(argument)), "result")
        except BaseException as error:
            return _ending(about, backend, error)

    async def run_async(self, about: About, backend: NativeBackend, argument: bytes) -> Ending:
        ctx = AsyncJobContext(about, backend) if about.is_job else Context(about, backend)
        try:
            with _logs.captured(ctx.log if isinstance(ctx, AsyncJobContext) else None):
                return "ok", encode(await self.bind(ctx, _decode_argument(argument)), "result")
        except asyncio.CancelledError:
            return "failed", "the handler was cancelled"
        except (Exception, Interrupted, SystemExit) as error:
            return _ending(about, backend, error)


def _decode_argument(argument: bytes) -> Any:
    try:
        return decode(argument)
    except ValueError as error:
        raise BadArgument(str(error)) from None


def _ending(about: About, backend: Backend, error: BaseException) -> Ending:
    if isinstance(error, Interrupted | BadArgument):
        return "bad-argument" if isinstance(error, BadArgument) else "failed", printable(str(error))
    # The frames of this package say nothing about the handler.
    frames = error.__traceback__
    while frames and frames.tb_next and frames.tb_frame.f_code.co_filename == __file__:
        frames = frames.tb_next
    error = error.with_traceback(frames)
    if about.is_job:
        backend.send("log", printable("".join(traceback.format_exception(error))))
    _logs.report(logging.WARNING, f"{about.name} has failed" + (f" (key {about.key!r})" if about.key else ""), error)
    return "failed", printable("".join(traceback.format_exception_only(error)).strip())


def finish(call: _native.Call, ending: Ending) -> None:
    kind, value = ending
    if kind == "ok":
        call.succeed(value)
    else:
        call.fail(kind, value[:_MAX_ERROR])
