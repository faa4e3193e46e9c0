"""Converts messages to and from the JSON form of Protocol Buffers, guided by their type hints."""

import binascii
import dataclasses
import datetime
import enum
import functools
import types
import typing
from collections.abc import Callable
from typing import Any, Self, TypeVar

Message = TypeVar("Message")
Converter = Callable[[Any], Any]

_BYTES = (bytes, bytearray, memoryview)


@dataclasses.dataclass(eq=False, repr=False)
class BaseMessage:
    """Has the methods that `dataclass` would otherwise compile for each message, during the import."""

    def __eq__(self, other: object) -> bool:
        if other.__class__ is not self.__class__:
            return NotImplemented
        return all(getattr(self, field.name) == getattr(other, field.name) for field in dataclasses.fields(self))

    def __repr__(self) -> str:
        shown = (f"{field.name}={getattr(self, field.name)!r}" for field in dataclasses.fields(self) if field.repr)
        return f"{type(self).__qualname__}({', '.join(shown)})"


class OpenEnum(enum.StrEnum):
    """An enum that reads the values of later releases as its first member, usually `UNSPECIFIED`."""

    @classmethod
    def default(cls) -> Self:
        return next(iter(cls))

    @classmethod
    def _missing_(cls, value: object) -> Self:
        return cls.default()


def encode(value: Any) -> Any:
    """Returns the JSON value. Fields at their default are left out, so that the previous release accepts it."""
    return _encoder(value.__class__)(value)


@functools.cache
def _encoder(kind: type) -> Converter:
    if dataclasses.is_dataclass(kind):
        fields = [(field.name, _json_name(field.name), field.default) for field in dataclasses.fields(kind)]
        return lambda message: {
            key: encode(given)
            for name, key, default in fields
            if (given := getattr(message, name)) != default and (given or given not in ([], {}))
        }
    if issubclass(kind, _BYTES):
        return lambda data: binascii.b2a_base64(data, newline=False).decode()
    if issubclass(kind, datetime.datetime):
        return _encode_time
    if issubclass(kind, dict):
        return lambda items: {key: encode(item) for key, item in items.items()}
    if issubclass(kind, list | tuple):
        return lambda items: [encode(item) for item in items]
    return lambda value: value


def _encode_time(time: datetime.datetime) -> str:
    if time.utcoffset() is None:
        raise ValueError("a datetime needs a time zone, such as datetime.UTC")
    return time.astimezone(datetime.UTC).isoformat().replace("+00:00", "Z")


def check_bytes(message: Any) -> None:
    """Refuses other types in a field of bytes. A node would read text as base64, and `None` or `{}` as no bytes."""
    of_bytes, of_messages = _checked_fields(message.__class__)
    for name in of_bytes:
        value = getattr(message, name)
        if not isinstance(value, _BYTES):
            may_be_none = name == "associated_data" or getattr(type(message), name) is None
            if value is not None or not may_be_none:
                advice = "; encode it first" if isinstance(value, str) else ""
                raise TypeError(f"{name} must be bytes, not {type(value).__name__}{advice}")

    for name in of_messages:
        value = getattr(message, name)
        for part in value if isinstance(value, list) else [value]:
            check_bytes(part)


@functools.cache
def _checked_fields(kind: type) -> tuple[list[str], list[str]]:
    """Returns the names of the fields that have bytes, and of those that have messages."""
    fields = _fields(kind) if dataclasses.is_dataclass(kind) else []
    return (
        [name for name, _, hint in fields if hint is bytes],
        [name for name, _, hint in fields if any(map(dataclasses.is_dataclass, [hint, *typing.get_args(hint)]))],
    )


def decode(kind: type[Message], value: dict[str, Any]) -> Message:
    """Builds a message. Fields of later releases are ignored."""
    known = _field_decoders(typing.cast(type, kind))
    fields = {}
    for key, item in value.items():
        if item is not None and key in known:
            name, convert = known[key]
            fields[name] = convert(item)
    return kind(**fields)


@functools.cache
def _field_decoders(kind: type) -> dict[str, tuple[str, Converter]]:
    return {key: (name, _decoder(hint)) for name, key, hint in _fields(kind)}


def _decoder(hint: Any) -> Converter:
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin is list:
        of_item = _decoder(arguments[0])
        return lambda items: list(map(of_item, items))
    if origin is dict:
        of_key, of_value = arguments[0], _decoder(arguments[1])
        return lambda items: {of_key(key): of_value(item) for key, item in items.items()}
    if hint is bytes:
        return binascii.a2b_base64
    if hint is datetime.datetime:
        return datetime.datetime.fromisoformat

    kind: type = hint
    if issubclass(kind, OpenEnum):
        return functools.lru_cache(kind)
    return functools.partial(decode, kind) if dataclasses.is_dataclass(kind) else kind


@functools.cache
def _fields(kind: type) -> list[tuple[str, str, Any]]:
    """Returns each field's name, its name in JSON, and its type without `| None`."""
    return [
        (name, _json_name(name), typing.get_args(hint)[0] if isinstance(hint, types.UnionType) else hint)
        for name, hint in typing.get_type_hints(kind).items()
    ]


def _json_name(name: str) -> str:
    first, *rest = name.split("_")
    return first + "".join(word.capitalize() for word in rest)
