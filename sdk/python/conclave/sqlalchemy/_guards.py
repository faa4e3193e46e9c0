"""Refuses models and statements that would drop an encrypted value, or part it from its tenant, record ID or index."""

import functools
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from sqlalchemy import Column, Connection, Engine, Insert, Update, __version__, event, inspect
from sqlalchemy.orm import Mapper, ORMExecuteState, Session

from ._attribute import EncryptedAttribute
from ._storage import ASSIGN_AGAIN, USE_OBJECTS, Layout, UnsupportedOperationError

# This entry of a column's `info` has the name of an encrypted attribute that is bound to the column.
BOUND = "conclave_bound"
# For the ciphertext of a searchable attribute, this entry has the key of its index column.
INDEX = "conclave_index"
HARMLESS_ACTIONS = ("", "NO ACTION", "RESTRICT")

# The transactions in which a flush is saving rows, which it checks by itself. A failed flush ends its transaction.
_flushing: weakref.WeakSet[Any] = weakref.WeakSet()


def guard_bound_columns(layout: Layout, mapper: Mapper[Any], model: type) -> None:
    for key in layout.bound_keys:
        column = mapper.columns.get(key)
        if not isinstance(column, Column):
            raise UnsupportedOperationError(f"{layout.name} is bound to {key}, but {model.__name__} has no such column")
        if _changes_automatically(column):
            raise UnsupportedOperationError(
                f"{layout.name} is bound to {key}, so an automatic change of {key} would make it unreadable; "
                "remove onupdate, and any ondelete that sets a value"
            )
        for inherited in mapper.get_property_by_column(column).columns:
            inherited.info[BOUND] = layout.name

    if layout.index_key:
        mapper.columns[layout.ciphertext_key].info[INDEX] = mapper.columns[layout.index_key].key

    for statement in "insert", "update":
        event.listen(mapper.base_mapper, f"before_{statement}", _begin_flush, propagate=True)
        event.listen(mapper.base_mapper, f"after_{statement}", _end_flush, propagate=True)


def _changes_automatically(column: Column[Any]) -> bool:
    has_action = any(
        (key.onupdate or "").upper() not in HARMLESS_ACTIONS or (key.ondelete or "").upper().startswith("SET")
        for key in column.foreign_keys
    )
    return has_action or column.onupdate is not None or column.server_onupdate is not None


def _begin_flush(mapper: Mapper[Any], connection: Connection, row: object) -> None:
    _flushing.add(_transaction(connection))


def _end_flush(mapper: Mapper[Any], connection: Connection, row: object) -> None:
    _flushing.discard(_transaction(connection))


def _transaction(connection: Connection) -> object:
    return connection.get_nested_transaction() or connection.get_transaction()


@event.listens_for(Engine, "before_execute")
def _refuse_bulk_moves(connection: Connection, statement: Any, rows: Any, row: Any, options: Any) -> None:
    # A lambda statement and `from_statement` wrap the real one.
    statement = getattr(statement, "_resolved", statement)
    statement = getattr(statement, "element", statement)
    if not isinstance(statement, Insert | Update) or _transaction(connection) in _flushing:
        return

    columns = list(_updated_columns(statement, rows[0] if rows else row))
    for column in columns:
        info = getattr(column, "info", {})
        if INDEX in info and all(other.key != info[INDEX] for other in columns):
            raise UnsupportedOperationError(f"a statement cannot change {column.key} without its index; {USE_OBJECTS}")
        if name := info.get(BOUND):
            raise UnsupportedOperationError(
                f"{name} is bound to {column.key}, which a statement cannot change; on each object, {ASSIGN_AGAIN}"
            )


def _updated_columns(statement: Insert | Update, parameters: Mapping[str, object]) -> Iterator[Any]:
    if isinstance(statement, Update):
        keys = [*_value_keys(statement), *parameters]
    else:
        upsert = statement._post_values_clause
        keys = list(dict(getattr(upsert, "update_values_to_set", None) or getattr(upsert, "update", {})))

    # Under joined inheritance, one bulk statement runs once for each table.
    table = statement._annotations.get("_emit_update_table", statement.table)
    for key in keys:
        yield from getattr(table.c.get(key) if isinstance(key, str) else key, "base_columns", ())


def _value_keys(statement: object) -> list[Any]:
    """SQLAlchemy has no public way to read a statement's `values`."""
    return list(dict(getattr(statement, "_ordered_values", None) or getattr(statement, "_values", None) or {}))


@event.listens_for(Session, "do_orm_execute")
def _refuse_bulk_plaintexts(state: ORMExecuteState) -> None:
    """A bulk statement would silently drop the values of an encrypted attribute, or leave its index behind."""
    if not (state.is_insert or state.is_update) or not state.bind_mapper:
        return

    rows = [state.parameters] if isinstance(state.parameters, Mapping) else state.parameters or []
    _refuse_encrypted_keys(state.bind_mapper, set(_value_keys(state.statement)).union(*rows))


def _refuse_encrypted_keys(mapper: Mapper[Any], keys: Iterable[object]) -> None:
    for key in keys:
        if isinstance(key, str) and isinstance(getattr(mapper.class_, key, None), EncryptedAttribute):
            raise UnsupportedOperationError(f"a bulk statement cannot encrypt {key}; {USE_OBJECTS}")


def _checked_rows(model: Any, rows: Iterable[Any]) -> Iterator[Mapping[str, Any]]:
    """Checks each row when SQLAlchemy reads it, because a generator may reuse one dictionary."""
    mapper = inspect(model).mapper
    for row in rows:
        mapping = row if isinstance(row, Mapping) else dict(row)
        _refuse_encrypted_keys(mapper, mapping)
        yield mapping


def _checking_mappings(method: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(method)
    def checked(session: Session, mapper: Any, mappings: Iterable[Any], *args: Any, **kwargs: Any) -> None:
        method(session, mapper, _checked_rows(mapper, mappings), *args, **kwargs)

    return checked


# In SQLAlchemy 2.0, these methods drop the values of an encrypted attribute, and call no hook that could refuse them.
if __version__.startswith("2.0."):
    for _name in "bulk_insert_mappings", "bulk_update_mappings":
        setattr(Session, _name, _checking_mappings(getattr(Session, _name)))
