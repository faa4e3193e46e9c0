"""Declares an encrypted attribute, encrypts it during a flush, and decrypts it when it is read.

A `TypeDecorator` alone cannot do this. It sees neither the row's tenant nor its ID, and it cannot fill an index column.
"""

import abc
import contextlib
from collections.abc import Callable, Mapping
from typing import Any, Generic, TypeVar, overload

from sqlalchemy import Connection, LargeBinary, event
from sqlalchemy.orm import Mapper, ORMExecuteState, Session, mapped_column, object_mapper
from sqlalchemy.orm.attributes import flag_modified, instance_state, set_committed_value

from .. import LocalCipher
from ._attribute import EncryptedAttribute
from ._storage import USE_OBJECTS, Ciphertext, Layout, Plaintext, UnsupportedOperationError

Value = TypeVar("Value")


class EncryptedColumn(abc.ABC, Generic[Value]):
    def __init__(
        self,
        name: str,
        cipher: LocalCipher | Callable[[str], LocalCipher],
        *,
        tenant: str | None = None,
        record_id: str | None = None,
        searchable: bool = False,
        unique: bool = False,
        nullable: bool = False,
    ) -> None:
        """Adds the column `ATTRIBUTE_ciphertext` to the model, and `ATTRIBUTE_index` if `searchable` or `unique`.

        `cipher` is the result of `client.local(key)`, or a function that returns it for a tenant. Each value is bound
        to `name`, which must never change, and to the attributes of its row that `tenant` and `record_id` name.
        """
        self._name = name
        self._cipher = cipher
        self._bound_keys = (tenant, record_id)
        self._has_index = searchable or unique
        self._is_unique = unique
        self._is_nullable = nullable

    def __set_name__(self, model: type, key: str) -> None:
        ciphertext_key = f"{key}_ciphertext"
        index_key = f"{key}_index" if self._has_index else None
        self._layout = Layout(self._name, self._cipher, ciphertext_key, index_key, *self._bound_keys)

        # With the attribute's name as its key, the column receives and refuses a plaintext in a Core statement.
        setattr(model, ciphertext_key, mapped_column(ciphertext_key, Ciphertext, key=key, nullable=self._is_nullable))
        if index_key:
            setattr(model, index_key, mapped_column(LargeBinary, index=True, unique=self._is_unique))

        event.listen(model, "before_insert", self._encrypt, propagate=True)
        event.listen(model, "before_update", self._encrypt_if_changed, propagate=True)
        if self._is_unique:
            event.listen(model, "after_insert", self._claim_all_versions, propagate=True)
            event.listen(model, "after_update", self._claim_if_changed, propagate=True)

    @overload
    def __get__(self, row: None, model: type) -> EncryptedAttribute[Value]: ...
    @overload
    def __get__(self, row: object, model: type) -> Value: ...
    def __get__(self, row: object, model: type) -> EncryptedAttribute[Value] | Value | None:
        if row is None:
            return EncryptedAttribute(model, self._layout, self._encode)

        value = self._plaintext(row)
        return None if value is None else self._decode(value.data)

    def __set__(self, row: object, value: Value | None) -> None:
        # The mapped attribute holds the value until the flush, so that a rollback, refresh or merge applies to it.
        setattr(row, self._layout.ciphertext_key, None if value is None else self._encode(value))

    @abc.abstractmethod
    def _encode(self, value: Value) -> Plaintext: ...

    @abc.abstractmethod
    def _decode(self, data: bytes) -> Value: ...

    def _plaintext(self, row: object) -> Plaintext | None:
        layout = self._layout
        stored = getattr(row, layout.ciphertext_key)
        if stored is None or isinstance(stored, Plaintext):
            return stored

        mapper = object_mapper(row)
        tenant = layout.tenant_of(mapper, row)
        record_id = layout.record_id_of(mapper, row)
        return Plaintext(layout.cipher(tenant).decrypt(stored, layout.associated_data(tenant), record_id=record_id))

    def _encrypt_if_changed(self, mapper: Mapper[Any], connection: Connection, row: object) -> None:
        key = self._layout.ciphertext_key
        moved = [bound for bound in self._bound_keys if bound and _is_changed(row, bound)]
        if _is_changed(row, key):
            self._encrypt(mapper, connection, row)
        elif moved and getattr(row, key) is not None:
            advice = "read the value before you change that, and assign it again afterwards"
            raise UnsupportedOperationError(f"{self._name} is bound to {moved[0]}; {advice}")

    def _encrypt(self, mapper: Mapper[Any], connection: Connection, row: object) -> None:
        if self._is_unique and _autocommits(connection):
            raise UnsupportedOperationError(f"{self._name} is unique, which needs a transaction; turn AUTOCOMMIT off")

        layout = self._layout
        message = index = None
        if value := self._plaintext(row):
            tenant = layout.tenant_of(mapper, row)
            cipher = layout.cipher(tenant)
            associated_data = layout.associated_data(tenant)
            message = cipher.encrypt(value.data, associated_data, record_id=layout.record_id_of(mapper, row))
            if self._is_unique:
                index = layout.lookup(value, tenant)[0]
            elif layout.index_key:
                index = cipher.index(layout.name, value.data, associated_data)

        setattr(row, layout.ciphertext_key, message)
        if layout.index_key:
            setattr(row, layout.index_key, index)
            # Another transaction may have changed the index since it was loaded, so even an equal one is written.
            flag_modified(row, layout.index_key)

    def _claim_if_changed(self, mapper: Mapper[Any], connection: Connection, row: object) -> None:
        if _is_changed(row, self._layout.ciphertext_key):
            self._claim_all_versions(mapper, connection, row)

    def _claim_all_versions(self, mapper: Mapper[Any], connection: Connection, row: object) -> None:
        """Moves the row through its index values under all versions, and leaves it at the one that writers use.

        The unique index thus sees a duplicate under any version, and makes other writers wait for this transaction.
        The versions are read after the row was written, so a writer that was paused before that misses none.
        """
        layout = self._layout
        if not layout.index_key or not (value := self._plaintext(row)):
            return

        tenant = layout.tenant_of(mapper, row)
        final = layout.cipher(tenant).index(layout.name, value.data, layout.associated_data(tenant))
        for index in [*layout.lookup(value, tenant), final]:
            if index != getattr(row, layout.index_key):
                connection.execute(layout.rewrite(mapper, row, {layout.index_key: index}))
                set_committed_value(row, layout.index_key, index)


class EncryptedString(EncryptedColumn[str]):
    """An attribute of a model whose text is encrypted before it reaches the database."""

    def _encode(self, value: str) -> Plaintext:
        _check_type(self._name, value, str)
        # The encoder's error would contain the text.
        with contextlib.suppress(UnicodeError):
            return Plaintext(value.encode())
        raise ValueError(f"the value for {self._name} has a lone surrogate, which UTF-8 cannot encode")

    def _decode(self, data: bytes) -> str:
        with contextlib.suppress(UnicodeError):
            return data.decode()
        raise ValueError(f"a value of {self._name} is not UTF-8; declare the attribute as EncryptedBytes")


class EncryptedBytes(EncryptedColumn[bytes]):
    """An attribute of a model whose bytes are encrypted before they reach the database."""

    def _encode(self, value: bytes) -> Plaintext:
        _check_type(self._name, value, bytes)
        return Plaintext(value)

    def _decode(self, data: bytes) -> bytes:
        return data


def _check_type(name: str, value: object, expected: type) -> None:
    # `isinstance` would accept the proxy of a variable in a lambda statement, whose first value would then be cached.
    if not issubclass(type(value), expected):
        raise UnsupportedOperationError(
            f"{name} takes {expected.__name__}, not {type(value).__name__}; "
            "pass a plain value, outside of SQL expressions and lambda statements"
        )


def _is_changed(row: object, key: str) -> bool:
    return instance_state(row).attrs[key].history.has_changes()


def _autocommits(connection: Connection) -> bool:
    is_requested = connection.get_execution_options().get("isolation_level") == "AUTOCOMMIT"
    return is_requested or getattr(connection.connection.dbapi_connection, "autocommit", False) is True


@event.listens_for(Session, "do_orm_execute")
def _refuse_bulk_plaintexts(state: ORMExecuteState) -> None:
    """A bulk statement would silently drop the values of an encrypted attribute."""
    if not (state.is_insert or state.is_update) or not state.parameters or not state.bind_mapper:
        return

    rows = [state.parameters] if isinstance(state.parameters, Mapping) else state.parameters
    for key in {key for row in rows for key in row}:
        if isinstance(getattr(state.bind_mapper.class_, key, None), EncryptedAttribute):
            raise UnsupportedOperationError(f"a bulk statement cannot encrypt {key}; {USE_OBJECTS}")
