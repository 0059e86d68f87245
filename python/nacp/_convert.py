"""Converts a received value to the type of an annotation, and names the field that does not fit."""

import collections.abc
import contextlib
import dataclasses
import enum
import inspect
import json
import sys
import types
import typing
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from pathlib import PurePath
from typing import Any, TypeVar

from ._errors import BadArgument
from ._native import Tagged
from ._values import Misfit, item_step

T = TypeVar("T")
Converter = Callable[[Any], Any]

_LISTS = {
    list: list,
    set: set,
    frozenset: frozenset,
    collections.abc.Sequence: list,
    collections.abc.Iterable: list,
    collections.abc.Collection: list,
}


def convert(value: object, annotation: type[T]) -> T:
    """Converts a result or a checkpoint as a handler's argument is converted, for example to a dataclass.

    Raises `BadArgument` if it does not fit, and `TypeError` if the annotation is not supported.
    """
    try:
        converted: T = converter(annotation)(value)
    except Misfit as misfit:
        raise BadArgument(misfit.describe("value"), "bad-argument") from None
    return converted


def converter(annotation: Any, known: dict[type, Converter] | None = None) -> Converter:
    """Returns a function that raises `Misfit`. `known` holds the classes under way, which may refer to themselves."""
    known = {} if known is None else known
    origin, arguments = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if annotation in (Any, object) or isinstance(annotation, TypeVar):
        return lambda value: value
    if hasattr(annotation, "__supertype__"):
        return converter(annotation.__supertype__, known)
    if type(annotation).__name__ == "TypeAliasType":
        return converter(annotation.__value__, known)
    if origin is typing.Annotated:
        return converter(arguments[0], known)
    if origin is typing.Literal:
        return _one_of([(choice, choice) for choice in arguments])
    if origin in (typing.Union, types.UnionType):
        return _union(arguments, known)
    if annotation is None or annotation in (type(None), bool, str, bytes, datetime, Tagged):
        return _exactly(type(None) if annotation is None else annotation)
    if annotation in (int, float):
        return _integer if annotation is int else _float
    if origin is tuple and arguments and arguments[-1] is not ...:
        return _row(lambda *items: items, [converter(each, known) for each in arguments])
    if origin is tuple or origin in _LISTS:
        return _list(_LISTS.get(origin, tuple), converter(arguments[0] if arguments else Any, known))
    if origin in (dict, Mapping, collections.abc.MutableMapping):
        return _dict(*(converter(each, known) for each in arguments or (Any, Any)))
    if isinstance(origin, type):
        return _class(origin, known)
    raise TypeError(f"cannot receive a value as {annotation!r}")


def _class(cls: Any, known: dict[type, Converter]) -> Converter:
    pydantic = sys.modules.get("pydantic")
    if cls in known:
        return lambda value: known[cls](value)
    if issubclass(cls, enum.Flag):
        return lambda value: _build(cls, {"value": _integer(value)})
    if issubclass(cls, enum.Enum):
        return _one_of([(member.value, member) for member in cls])
    if issubclass(cls, PurePath):
        return lambda value: cls(_exactly(str)(value))
    if pydantic and issubclass(cls, pydantic.BaseModel):
        return _model(cls, pydantic.ValidationError)
    ignored: list[str] = []
    if dataclasses.is_dataclass(cls):
        fields = dataclasses.fields(cls)
        names, ignored = [it.name for it in fields if it.init], [it.name for it in fields if not it.init]
        required = [it.name for it in fields if it.init and it.default is it.default_factory is dataclasses.MISSING]
    elif hasattr(cls, "__required_keys__"):
        names, required = list(cls.__annotations__), list(cls.__required_keys__)
    elif issubclass(cls, tuple) and hasattr(cls, "_fields"):
        names, required = list(cls._fields), []
    else:
        raise TypeError(f"cannot receive a value as {cls.__qualname__}: use a dataclass, a model or a plain type")
    known[cls] = lambda value: value
    hints = typing.get_type_hints(cls)
    converters = {name: converter(hints.get(name, Any), known) for name in names}
    read = record(converters, required, ignored)
    if hasattr(cls, "_fields"):
        known[cls] = _row(cls, list(converters.values()))
    else:
        known[cls] = lambda value: _build(cls, read(value))
    return known[cls]


def _build(cls: Any, fields: dict[str, Any]) -> Any:
    try:
        return cls(**fields)
    except (TypeError, ValueError) as error:
        raise Misfit(str(error)) from None


def record(
    converters: dict[str, Converter], required: Iterable[str], ignored: Iterable[str] = ()
) -> Callable[[Any], dict[str, Any]]:
    """Returns a converter for a map with these fields. An unknown field is more likely a typo than a later version."""
    required, ignored = sorted(required), set(ignored)

    def read(value: Any) -> dict[str, Any]:
        fields = {}
        for name, item in _exactly(dict)(value).items():
            if name in converters:
                fields[name] = _at(f".{name}", converters[name], item)
            elif name not in ignored:
                raise Misfit(f"unknown field; expected {', '.join(converters)}").within(f".{name!s:.60}")
        for name in required:
            if name not in fields:
                raise Misfit("this field is missing").within(f".{name}")
        return fields

    return read


def _at(step: str, read: Converter, value: Any) -> Any:
    try:
        return read(value)
    except Misfit as misfit:
        raise misfit.within(step) from None


def _name(cls: type) -> str:
    return "None" if cls is type(None) else cls.__name__


def _expected(what: str, value: object) -> Misfit:
    return Misfit(f"expected {what}, got {_name(type(value))}")


def _exactly(cls: type) -> Converter:
    def read(value: Any) -> Any:
        if type(value) is not cls:
            raise _expected(_name(cls), value)
        return value

    return read


def _integer(value: Any) -> int:
    if type(value) is int or (type(value) is float and value.is_integer() and abs(value) < 2**53):
        return int(value)
    raise _expected("int", value)


def _float(value: Any) -> float:
    if type(value) is float or (type(value) is int and abs(value) <= sys.float_info.max):
        return float(value)
    raise _expected("float", value)


def _one_of(choices: list[tuple[Any, Any]]) -> Converter:
    def read(value: Any) -> Any:
        for sent, meant in choices:
            if type(sent) is type(value) and sent == value:
                return meant
        raise Misfit(f"expected one of {', '.join(repr(sent) for sent, _ in choices)}")

    return read


def _union(members: tuple[Any, ...], known: dict[type, Converter]) -> Converter:
    converters = [converter(member, known) for member in members]

    def read(value: Any) -> Any:
        # `1.0` stays a float in `int | float`.
        if type(value) in members:
            return value
        misfits = []
        for each in converters:
            try:
                return each(value)
            except Misfit as misfit:
                misfits.append(misfit)
        deepest = max(misfits, key=lambda misfit: len(misfit.steps))
        raise deepest if deepest.steps else Misfit("; or ".join(misfit.problem for misfit in misfits))

    return read


def _list(build: Callable[[list[Any]], Any], read: Converter) -> Converter:
    def read_all(value: Any) -> Any:
        items = [_at(f"[{index}]", read, item) for index, item in enumerate(_exactly(list)(value))]
        try:
            return build(items)
        except TypeError as error:
            raise Misfit(str(error)) from None

    return read_all


def _row(build: Callable[..., Any], converters: list[Converter]) -> Converter:
    def read(value: Any) -> Any:
        if len(_exactly(list)(value)) != len(converters):
            raise Misfit(f"expected {len(converters)} items, got {len(value)}")
        return build(*(_at(f"[{index}]", each, value[index]) for index, each in enumerate(converters)))

    return read


def _dict(read_key: Converter, read_item: Converter) -> Converter:
    return lambda value: {
        _at(item_step(key), read_key, key): _at(item_step(key), read_item, item)
        for key, item in _exactly(dict)(value).items()
    }


def _model(cls: Any, invalid: Any) -> Converter:
    # It is available from pydantic 2.11.
    options = {"by_name": True} if "by_name" in inspect.signature(cls.model_validate).parameters else {}

    def read(value: Any) -> Any:
        try:
            return cls.model_validate(value, **options)
        except invalid as error:
            # Only from JSON does a strict model take a list for a tuple, or a value for its enum.
            with contextlib.suppress(TypeError, ValueError):
                return cls.model_validate_json(json.dumps(value), **options)
            first = error.errors()[0]
            path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in first["loc"])
            raise Misfit(first["msg"]).within(path) from None

    return read
