"""What the database stores for an encrypted attribute, and what each value is bound to."""

import functools
import json
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from sqlalchemy import CHAR, NCHAR, Column, ColumnElement, Dialect, LargeBinary, TypeDecorator, Update, Uuid, update
from sqlalchemy.exc import DontWrapMixin
from sqlalchemy.orm import Mapper
from sqlalchemy.types import TypeEngine

from .. import AsyncLocalCipher, ConclaveError, LocalCipher, errors, inspect

Identifier = str | int | uuid.UUID
USE_OBJECTS = "assign the value to an object, and let a Session flush it"
ASSIGN_AGAIN = "read the value before you change that, and assign it again afterwards"
CONVERSION_HOOKS = (
    "process_bind_param",
    "process_result_value",
    "bind_processor",
    "result_processor",
    "bind_expression",
    "column_expression",
)


class UnsupportedOperationError(DontWrapMixin, TypeError):
    """An operation would be wrong on an encrypted column. SQLAlchemy adds no parameters to this error."""


class Ciphertext(TypeDecorator[bytes]):
    """The type of the stored column. It refuses to send anything but a ciphertext to the database."""

    impl = LargeBinary
    cache_ok = True

    def __init__(self, length: int | None = None) -> None:
        super().__init__(length)
        # Alembic writes a type as its module and its `repr`. With `sa.LargeBinary()`, a migration needs no import.
        self.__module__ = "sa"

    def __repr__(self) -> str:
        return repr(self.impl_instance)

    def process_bind_param(self, value: Any, dialect: Dialect) -> bytes | None:
        if value is None or (isinstance(value, bytes) and _is_ciphertext(value)):
            return value
        raise UnsupportedOperationError(f"a statement has a plaintext for an encrypted column; {USE_OBJECTS}")


@dataclass(frozen=True, eq=False)
class Plaintext:
    """A value that is not encrypted yet, and that no log or error shows."""

    data: bytes = field(repr=False)


@dataclass(frozen=True)
class Layout:
    """The settings of one encrypted attribute. Fields that end in `_key` name mapped attributes."""

    name: str
    ciphers: LocalCipher | Callable[[str], LocalCipher]
    ciphertext_key: str
    index_key: str | None
    tenant_key: str | None
    record_key: str | None

    @property
    def bound_keys(self) -> list[str]:
        return [key for key in (self.tenant_key, self.record_key) if key]

    def cipher(self, tenant: str) -> LocalCipher:
        cipher = self.ciphers(tenant) if callable(self.ciphers) else self.ciphers
        if isinstance(cipher, AsyncLocalCipher):
            raise UnsupportedOperationError(f"{self.name} needs the cipher of a synchronous Client, also under asyncio")
        return cipher

    def decrypt(self, mapper: Mapper[Any], row: object) -> Plaintext:
        tenant = self.tenant_of(mapper, row)
        record_id = self.record_id_of(mapper, row)
        message = getattr(row, self.ciphertext_key)
        try:
            return Plaintext(self.cipher(tenant).decrypt(message, self.associated_data(tenant), record_id=record_id))
        except ConclaveError as error:
            self.name_row(error, mapper, row)
            raise

    def name_row(self, error: Exception, mapper: Mapper[Any], row: object) -> None:
        error.add_note(f"This is {self.name} in the row with {self.identity(mapper, row)}.")
        if isinstance(error, errors.CiphertextInvalidError):
            error.add_note("If its name, tenant or record_id has changed, in the model or the row, change that back.")

    def identity(self, mapper: Mapper[Any], row: object) -> str:
        return ", ".join(f"{key}={getattr(row, key)!r}" for key in self.primary_key(mapper))

    def associated_data(self, tenant: str) -> bytes:
        if not self.tenant_key:
            return b""
        return json.dumps({"tenant": tenant}, separators=(",", ":"), ensure_ascii=False).encode()

    def lookup(self, value: Plaintext, tenant: str) -> list[bytes]:
        return self.cipher(tenant).lookup(self.name, value.data, self.associated_data(tenant))

    def tenant(self, mapper: Mapper[Any], given: object) -> str:
        if self.tenant_key:
            return self._text(mapper, self.tenant_key, given)
        if given is not None:
            raise UnsupportedOperationError(f"{self.name} has no tenants; leave the tenant out")
        return ""

    def tenant_of(self, mapper: Mapper[Any], row: object) -> str:
        return self.tenant(mapper, getattr(row, self.tenant_key) if self.tenant_key else None)

    def record_id_of(self, mapper: Mapper[Any], row: object) -> bytes:
        text = self._text(mapper, self.record_key, getattr(row, self.record_key)) if self.record_key else ""
        return f"{self.name}\0{text}".encode()

    def primary_key(self, mapper: Mapper[Any]) -> dict[str, Column[Any]]:
        """Returns the primary key of the table with the ciphertext, by attribute name."""
        columns = list(mapper.columns[self.ciphertext_key].table.primary_key) or mapper.primary_key
        return {mapper.get_property_by_column(column).key: column for column in columns if isinstance(column, Column)}

    def is_row(self, mapper: Mapper[Any], row: object) -> list[ColumnElement[bool]]:
        return [column == getattr(row, key) for key, column in self.primary_key(mapper).items()]

    def rewrite(self, mapper: Mapper[Any], row: object, values: dict[str, bytes | None]) -> Update:
        """Returns an update of one row that leaves columns such as a modification time as they are."""
        table = mapper.columns[self.ciphertext_key].table
        assignments: dict[Any, Any] = {column: column for column in table.columns if column.onupdate is not None}
        assignments |= {mapper.columns[key]: value for key, value in values.items()}
        return update(table).where(*self.is_row(mapper, row)).values(assignments)

    def _text(self, mapper: Mapper[Any], key: str, value: object) -> str:
        """Refuses a value that the database would return in another form, because the row would not decrypt."""
        kind = _plain_type(mapper.columns[key].type)
        if kind is None:
            advice = "give it a plain type, and convert its values with @validates"
            raise UnsupportedOperationError(f"{self.name} is bound to {key}, whose type converts values; {advice}")

        expected = kind.python_type
        if expected not in (str, int, uuid.UUID):
            raise UnsupportedOperationError(f"{self.name} is bound to {key}, which must be a string, integer or UUID")
        if value is None:
            advice = "set it before the flush, because a column default comes too late"
            raise UnsupportedOperationError(f"{self.name} is bound to {key}, which is None; {advice}")
        if type(value) is not expected and not (expected is uuid.UUID and issubclass(type(value), expected)):
            raise UnsupportedOperationError(
                f"{self.name} is bound to {key}, which takes {expected.__name__}, not {type(value).__name__}"
            )

        if expected is str and isinstance(kind, Uuid):
            return str(uuid.UUID(str(value)))
        # The database pads a string of fixed length with spaces.
        return str(value).rstrip(" ") if isinstance(kind, CHAR | NCHAR) else str(value)


@functools.lru_cache
def _plain_type(kind: TypeEngine[Any]) -> TypeEngine[Any] | None:
    """Returns the type beneath all decorators, unless one of them converts values."""
    while isinstance(kind, TypeDecorator):
        if any(getattr(type(kind), hook) is not getattr(TypeDecorator, hook) for hook in CONVERSION_HOOKS):
            return None
        kind = kind.impl_instance
    return kind


def _is_ciphertext(value: bytes) -> bool:
    try:
        inspect(value)
    except ConclaveError:
        return False
    return True
