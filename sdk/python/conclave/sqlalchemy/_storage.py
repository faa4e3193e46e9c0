"""What the database stores for an encrypted attribute, and what each value is bound to."""

import json
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from sqlalchemy import CHAR, NCHAR, Column, Dialect, LargeBinary, TypeDecorator, Update, Uuid, update
from sqlalchemy.exc import DontWrapMixin
from sqlalchemy.orm import Mapper

from .. import ConclaveError, LocalCipher, inspect

Identifier = str | int | uuid.UUID
USE_OBJECTS = "assign the value to an object, and let a Session flush it"


class UnsupportedOperationError(DontWrapMixin, TypeError):
    """An operation would be wrong on an encrypted column. SQLAlchemy adds no parameters to this error."""


class Ciphertext(TypeDecorator[bytes]):
    """The type of the stored column. It refuses to send anything but a ciphertext to the database."""

    impl = LargeBinary
    cache_ok = True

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

    def cipher(self, tenant: str) -> LocalCipher:
        return self.ciphers if isinstance(self.ciphers, LocalCipher) else self.ciphers(tenant)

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

    def rewrite(self, mapper: Mapper[Any], row: object, values: dict[str, bytes | None]) -> Update:
        """Returns an update of one row that leaves columns such as a modification time as they are."""
        table = mapper.columns[self.ciphertext_key].table
        assignments: dict[Any, Any] = {column: column for column in table.columns if column.onupdate is not None}
        assignments |= {mapper.columns[key]: value for key, value in values.items()}

        is_row = [column == getattr(row, key) for key, column in self.primary_key(mapper).items()]
        return update(table).where(*is_row).values(assignments)

    def _text(self, mapper: Mapper[Any], key: str, value: object) -> str:
        """Refuses a value that the database would return in another form, because the row would not decrypt."""
        kind = mapper.columns[key].type
        expected = (kind.impl_instance if isinstance(kind, TypeDecorator) else kind).python_type
        if expected not in (str, int, uuid.UUID):
            raise UnsupportedOperationError(f"{self.name} is bound to {key}, which must be a string, integer or UUID")
        if type(value) is not expected and not (expected is uuid.UUID and issubclass(type(value), expected)):
            raise UnsupportedOperationError(
                f"{self.name} is bound to {key}, which is {type(value).__name__}; "
                f"give it as {expected.__name__} yourself, because a column default comes too late"
            )

        if expected is str and isinstance(kind, Uuid):
            return str(uuid.UUID(str(value)))
        # The database pads a string of fixed length with spaces.
        return str(value).rstrip(" ") if isinstance(kind, CHAR | NCHAR) else str(value)


def _is_ciphertext(value: bytes) -> bool:
    try:
        inspect(value)
    except ConclaveError:
        return False
    return True
