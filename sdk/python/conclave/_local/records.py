"""The inputs and results of the methods that take many ciphertexts."""

import contextlib
import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from .._error import ConclaveError
from .batches import MAX_ITEMS
from .ciphertext import Ciphertext, checked_bytes, parse


class Record(NamedTuple):
    """A stored ciphertext, with the values to which it is bound."""

    ciphertext: bytes | str
    associated_data: bytes = b""
    record_id: bytes = b""


class Reencrypted(NamedTuple):
    """What replaces a stored ciphertext."""

    message: bytes
    index: bytes | None  # type: ignore[assignment]
    """The new index value, if a column was given."""


Records = Iterable[bytes | str | tuple[bytes | str, bytes] | tuple[bytes | str, bytes, bytes]]


@dataclass(slots=True)
class Row:
    """A record that has been checked."""

    ciphertext: Ciphertext
    associated_data: bytes
    record_id: bytes


Chunk = dict[int, Row]
"""Rows by their position in the caller's input."""


def checked_row(ciphertext: bytes | str, associated_data: bytes = b"", record_id: bytes = b"") -> Row:
    associated_data = checked_bytes("associated_data", associated_data)
    return Row(parse(ciphertext), associated_data, checked_bytes("record_id", record_id))


def checked_tenants(associated_data_values: Iterable[bytes]) -> list[bytes]:
    if isinstance(associated_data_values, bytes | str):
        raise TypeError("associated_data_values must be a collection; put a single value into a list")
    return list(associated_data_values)


def chunks(records: Records) -> Iterator[Chunk]:
    """Splits the input. Keys are looked up again for each chunk, so a withdrawal also stops a long batch."""
    if isinstance(records, bytes | str | Record):
        raise TypeError("records must be a collection; put a single record into a list")

    rows = itertools.starmap(_numbered_row, enumerate(records))
    while chunk := dict(itertools.islice(rows, MAX_ITEMS)):
        yield chunk


@contextlib.contextmanager
def at_record(position: int) -> Iterator[None]:
    """Adds to an error which record has caused it."""
    try:
        yield
    except ConclaveError as error:
        error.details["record"] = str(position)
        raise


def _numbered_row(position: int, record: Any) -> tuple[int, Row]:
    # The row types of database drivers are sequences, but not all are tuples.
    has_fields = isinstance(record, Sequence) and not isinstance(record, bytes | bytearray | memoryview | str)
    with at_record(position):
        return position, checked_row(*record) if has_fields else checked_row(record)
