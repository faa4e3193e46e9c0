"""Checks arguments as a node would, so that a program behaves alike with and without branch keys."""

from ..errors import InvalidArgumentError, TooLargeError
from .ciphertext import MAX_PLAINTEXT_BYTES, checked_bytes

MAX_COLUMN_BYTES = 255
MAX_INDEXED_BYTES = 64 * 1_024


def checked_plaintext(plaintext: bytes) -> bytes:
    return _at_most("plaintext", plaintext, MAX_PLAINTEXT_BYTES, "use encrypt_stream or encrypt_file")


def checked_indexed_value(value: bytes) -> bytes:
    return _at_most("value", value, MAX_INDEXED_BYTES, "index a hash of the value")


def check_column(column: str) -> None:
    if not isinstance(column, str):
        raise TypeError(f"column must be str, not {type(column).__name__}")

    if not 1 <= len(column.encode()) <= MAX_COLUMN_BYTES:
        details = {"field": "column", "next": "pass a name such as users.email"}
        raise InvalidArgumentError(f"the name of a column must have 1 to {MAX_COLUMN_BYTES} bytes", details)


def _at_most(name: str, value: bytes, limit: int, advice: str) -> bytes:
    value = checked_bytes(name, value)
    if len(value) > limit:
        raise TooLargeError(f"the {name} is {len(value)} bytes long; the limit is {limit}", {"next": advice})
    return value
