"""Declares an encrypted attribute, encrypts it during a flush, and decrypts it when it is read.

A `TypeDecorator` alone cannot do this. It sees neither the row's tenant nor its ID, and it cannot fill an index column.
"""

import abc
import contextlib
import functools
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, Generic, TypeVar, cast, overload

from sqlalchemy import Connection, LargeBinary, event, select
from sqlalchemy.orm import InspectionAttr, Mapper, mapped_column, object_mapper
from sqlalchemy.orm.attributes import flag_modified, instance_state, set_committed_value
from sqlalchemy.orm.exc import StaleDataError

from .. import ConclaveError, LocalCipher
from ._attribute import EncryptedAttribute
from ._guards import guard_bound_columns
from ._storage import ASSIGN_AGAIN, Ciphertext, Layout, Plaintext, UnsupportedOperationError

Value = TypeVar("Value")


class EncryptedColumn(abc.ABC, InspectionAttr, Generic[Value]):
    is_attribute = True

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
        to `name`, and to the attributes of its row that `tenant` and `record_id` name. These three are permanent.
        """
        self._name = name
        self._cipher = cipher
        self._bound_keys = (tenant, record_id)
        self._has_index = searchable or unique
        self._is_unique = unique
        self._is_nullable = nullable

    def __set_name__(self, model: type, key: str) -> None:
        self._key = key
        ciphertext_key = f"{key}_ciphertext"
        index_key = f"{key}_index" if self._has_index else None
        self._layout = Layout(self._name, self._cipher, ciphertext_key, index_key, *self._bound_keys)

        # With the attribute's name as its key, the column receives and refuses a plaintext in a Core statement.
        setattr(model, ciphertext_key, mapped_column(ciphertext_key, Ciphertext, key=key, nullable=self._is_nullable))
        if index_key:
            setattr(model, index_key, mapped_column(LargeBinary, index=True, unique=self._is_unique))

        guard = functools.partial(guard_bound_columns, self._layout)
        event.listen(model, "after_mapper_constructed", guard, propagate=True)
        event.listen(model, "before_insert", self._encrypt, propagate=True)
        event.listen(model, "before_update", self._encrypt_if_changed, propagate=True)
        event.listen(model, "after_update", self._check_stored_row, propagate=True)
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
        # SQLAlchemy runs validators only for its own attributes.
        if validator := object_mapper(row).validators.get(self._key):
            validate, options = cast(Any, validator)
            is_remove = [False] if options["include_removes"] else []
            value = validate(row, self._key, value, *is_remove)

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

        try:
            return layout.decrypt(object_mapper(row), row)
        except ConclaveError:
            if instance_state(row).has_identity:
                self._refuse_if_moved(row)
            raise

    def _refuse_if_moved(self, row: object) -> None:
        for key in self._layout.bound_keys:
            if _is_changed(row, key) and getattr(row, self._layout.ciphertext_key) is not None:
                raise UnsupportedOperationError(f"{self._name} is bound to {key}; {ASSIGN_AGAIN}")

    def _encrypt_if_changed(self, mapper: Mapper[Any], connection: Connection, row: object) -> None:
        if self._can_race_with_move(mapper, row) and _autocommits(connection):
            raise UnsupportedOperationError(f"this update of {self._name} needs a transaction; turn AUTOCOMMIT off")

        if _is_changed(row, self._layout.ciphertext_key):
            self._encrypt(mapper, connection, row)
        else:
            self._refuse_if_moved(row)

    def _can_race_with_move(self, mapper: Mapper[Any], row: object) -> bool:
        layout = self._layout
        if _is_changed(row, layout.ciphertext_key):
            # SQLAlchemy itself notices a changed primary key.
            return not set(layout.bound_keys) <= layout.primary_key(mapper).keys()
        return any(_is_changed(row, key) for key in layout.bound_keys)

    def _check_stored_row(self, mapper: Mapper[Any], connection: Connection, row: object) -> None:
        """Fails if one transaction has written the value, and another its tenant or record ID.

        This runs after the update, whose lock also holds in a database that ignores `FOR UPDATE`.
        """
        if not self._can_race_with_move(mapper, row):
            return

        layout = self._layout
        keys = [layout.ciphertext_key, *layout.bound_keys]
        query = select(*(mapper.columns[key] for key in keys)).select_from(mapper.persist_selectable)
        values = connection.execute(query.where(*layout.is_row(mapper, row)).with_for_update(key_share=True)).one()
        stored = SimpleNamespace(**dict(zip(keys, values, strict=True)))

        def bound_value(source: object) -> object:
            message = getattr(source, layout.ciphertext_key)
            return message and (message, layout.tenant_of(mapper, source), layout.record_id_of(mapper, source))

        if bound_value(stored) != bound_value(row):
            raise StaleDataError(
                f"the row with {layout.identity(mapper, row)} has changed since it was loaded, "
                f"so {self._name} would become unreadable; roll back and try again"
            )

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
                index = min(layout.lookup(value, tenant))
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
        Sorting gives all writers one order, however they list their keys, so that they do not deadlock.
        """
        layout = self._layout
        if not layout.index_key or not (value := self._plaintext(row)):
            return

        tenant = layout.tenant_of(mapper, row)
        final = layout.cipher(tenant).index(layout.name, value.data, layout.associated_data(tenant))
        for index in [*sorted(layout.lookup(value, tenant)), final]:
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
