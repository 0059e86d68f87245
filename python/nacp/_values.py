"""Encodes and decodes the values that travel. Nothing is ever pickled."""

import dataclasses
import enum
import functools
import json
import os
import sys
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Set
from datetime import datetime, timedelta, timezone
from typing import Any

from . import _native
from ._native import Tagged
from ._strings import form_of

MAX_DEPTH = 126

_DATE, _BIG_POSITIVE, _BIG_NEGATIVE, _EMBEDDED_JSON = 1, 2, 3, 262
_UNCHANGED = (type(None), bool, float, bytes)
_EPOCH = datetime.fromtimestamp(0, timezone.utc)

#: What a call without an argument sends.
NOTHING: Any = {}


class Misfit(Exception):
    """A value that does not fit. The containers around it add their steps as it propagates."""

    def __init__(self, problem: str) -> None:
        self.problem = problem
        self.steps: list[str] = []

    def within(self, step: str) -> "Misfit":
        self.steps.append(step)
        return self

    def copy(self) -> "Misfit":
        copy = Misfit(self.problem)
        copy.steps = self.steps.copy()
        return copy

    def describe(self, root: str) -> str:
        path = root + "".join(reversed(self.steps))
        return f"{path[:200]}: {self.problem}"


def item_step(key: object) -> str:
    return f"[{key!r:.60}]"


def encode(value: object, what: str = "value") -> bytes:
    """Raises a `TypeError` that says where in `what` the first part is that cannot be sent."""
    cbor = _native.encode(value)
    if cbor is None:
        try:
            cbor = _native.encode(_plain(value, MAX_DEPTH, in_model=False))
        except Misfit as misfit:
            raise TypeError(f"cannot send {misfit.describe(what)}") from None
    if cbor is None:
        raise TypeError(f"cannot send {what}: it is nested too deeply")
    return cbor


def _plain(value: Any, depth: int, in_model: bool) -> object:
    """Returns the same value in the built-in types."""
    if depth < 0:
        raise Misfit("it is nested too deeply, or contains itself")
    kind: type = type(value)
    if kind in _UNCHANGED or (kind is str and value.isascii()):
        return value
    if kind is int:
        return _integer(value)
    if (names := _field_names(kind)) is not None:
        fields = [(name, getattr(value, name)) for name in names]
        return dict(zip(names, _each(fields, ".{}".format, depth, in_model), strict=True))
    if isinstance(value, enum.Enum):
        return _plain(value.value, depth - 1, in_model)
    if isinstance(value, list | tuple):
        return _each(enumerate(value), "[{}]".format, depth, in_model)
    if isinstance(value, str):
        return _text(value)
    if isinstance(value, int):
        return _integer(int(value))
    if isinstance(value, float):
        return float(value)
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    if isinstance(value, Mapping):
        keys = [_key(key, in_model) for key in value]
        items = dict(zip(keys, _each(value.items(), item_step, depth, in_model), strict=True))
        if len(items) < len(value):
            raise Misfit("two of its keys would be sent as the same one")
        return items
    return _other(value, depth, in_model)


def _each(entries: Iterable[tuple[Any, Any]], step: Callable[[Any], str], depth: int, in_model: bool) -> list[object]:
    """Converts the values of a container. `step` spells a key, which only an error needs."""
    values = []
    for key, value in entries:
        try:
            values.append(_plain(value, depth - 1, in_model))
        except Misfit as misfit:
            raise misfit.within(step(key)) from None
    return values


@functools.lru_cache(maxsize=256)
def _field_names(cls: type) -> tuple[str, ...] | None:
    """Returns `None` unless this is a dataclass that is not also one of the types with a form of their own."""
    has_own_form = issubclass(cls, enum.Enum | str | int | float | bytes | bytearray | Mapping | list | tuple)
    if has_own_form or not dataclasses.is_dataclass(cls):
        return None
    return tuple(field.name for field in dataclasses.fields(cls))


def _other(value: Any, depth: int, in_model: bool) -> object:
    # A module that has not been imported has made no values.
    numpy, pydantic = sys.modules.get("numpy"), sys.modules.get("pydantic")
    if isinstance(value, Tagged):
        return Tagged(value.tag, _plain(value.value, depth - 1, in_model))
    if isinstance(value, os.PathLike):
        return _plain(os.fspath(value), depth, in_model)
    if numpy and isinstance(value, numpy.generic) and value.dtype.kind in "biuf":
        return float(value) if value.dtype.kind == "f" else value.item()
    if pydantic and isinstance(value, pydantic.BaseModel):
        by_alias = _has_symmetric_aliases(value, pydantic.BaseModel, depth)
        return _plain(value.model_dump(by_alias=by_alias, round_trip=True), depth, in_model=True)
    if hasattr(value, "get_secret_value"):
        raise Misfit("a secret would be stored and shown in the clear; send get_secret_value() if that is intended")
    if isinstance(value, set | frozenset):
        return _sorted(_each((("{…}", _member(item, in_model)) for item in value), str, depth, in_model))
    if in_model:
        try:
            return _plain(sys.modules["pydantic_core"].to_jsonable_python(value), depth, in_model=False)
        except ValueError:
            pass
    elif isinstance(value, datetime):
        if value.utcoffset() is None:
            raise Misfit("a datetime needs a time zone")
        return Tagged(_DATE, value.timestamp())
    elif isinstance(value, deque):
        return _plain(list(value), depth, in_model)
    elif form := form_of(value):
        try:
            return form.format(value)
        except ValueError as error:
            raise Misfit(str(error)) from None
    hint = "; use .tolist() or .tobytes()" if numpy and isinstance(value, numpy.ndarray) else ""
    raise Misfit(f"the type {type(value).__qualname__} is not supported{hint}")


def _member(item: object, in_model: bool) -> object:
    """The members of a model's set have pydantic's JSON form, in which bytes are a string."""
    if not in_model or isinstance(item, frozenset):
        return item
    try:
        return sys.modules["pydantic_core"].to_jsonable_python(item)
    except ValueError:
        return item


def _sorted(members: list[Any]) -> list[Any]:
    """The order of a set differs between processes, but a job is joined only with the same argument."""
    try:
        return sorted(members)
    except TypeError:
        return sorted(members, key=lambda member: _native.encode(member) or b"")


def _has_symmetric_aliases(value: Any, model: type[Any], depth: int) -> bool:
    """A field that is written under one alias and read under another would arrive as its default."""
    if isinstance(value, model):
        fields = type(value).model_fields
        if any((it.serialization_alias or name) != (it.validation_alias or name) for name, it in fields.items()):
            return False
        value = vars(value)
    elif dataclasses.is_dataclass(value):
        value = [getattr(value, field.name, None) for field in dataclasses.fields(value)]
    items = value.values() if isinstance(value, Mapping) else value if isinstance(value, list | tuple | Set) else ()
    if items and depth < 0:
        raise Misfit("it is nested too deeply, or contains itself")
    return all(_has_symmetric_aliases(item, model, depth - 1) for item in items)


def _key(key: object, in_model: bool) -> object:
    [plain] = _each([(key, key)], item_step, 3, in_model)
    if plain is None or isinstance(plain, str | int | float):
        return plain
    raise Misfit(f"a key must be a string or a number, not {type(key).__qualname__}").within(item_step(key))


def _text(value: str) -> str:
    try:
        return value.encode().decode()
    except UnicodeEncodeError:
        raise Misfit("the string is not valid Unicode; send a file name as os.fsencode(name)") from None


def _integer(value: int) -> object:
    if -(2**63) <= value < 2**64:
        return value
    tag, magnitude = (_BIG_POSITIVE, value) if value > 0 else (_BIG_NEGATIVE, -1 - value)
    return Tagged(tag, magnitude.to_bytes((magnitude.bit_length() + 7) // 8, "big"))


def decode(cbor: bytes) -> Any:
    """Raises `ValueError` for the rare value that Python cannot hold, such as a map with a list as its key."""
    value, has_tags = _native.decode(cbor)
    return _untagged(value) if has_tags else value


def _untagged(value: Any) -> Any:
    if type(value) is list:
        return [_untagged(item) for item in value]
    if type(value) is dict:
        return {_untagged_key(key): _untagged(item) for key, item in value.items()}
    if type(value) is not Tagged:
        return value
    tag, inner = value.tag, _untagged(value.value)
    try:
        if tag in (_BIG_POSITIVE, _BIG_NEGATIVE) and type(inner) is bytes:
            magnitude = int.from_bytes(inner, "big")
            return magnitude if tag == _BIG_POSITIVE else -1 - magnitude
        if tag == _DATE and type(inner) in (int, float):
            return _EPOCH + timedelta(seconds=inner)
        # A command's checkpoint can have this form.
        if tag == _EMBEDDED_JSON and type(inner) is bytes:
            return json.loads(inner)
    except (ValueError, OverflowError, RecursionError):
        pass
    return Tagged(tag, inner)


def _untagged_key(key: Any) -> Any:
    plain = _untagged(key)
    return key if isinstance(plain, list | dict) else plain


def check_text(value: object, what: str) -> str:
    if not isinstance(value, str):
        raise TypeError(f"{what} must be a str, not {type(value).__qualname__}")
    return value


def printable(text: str) -> str:
    """Escapes what is not valid Unicode, such as an undecodable file name in an error message."""
    return text.encode(errors="backslashreplace").decode()
