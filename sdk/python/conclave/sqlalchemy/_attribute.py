"""What an encrypted attribute offers on its class: lookups, and operations on the whole column."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Generic, NoReturn, Self, TypeVar

from sqlalchemy import ColumnElement, Engine, LargeBinary, bindparam, event, inspect
from sqlalchemy.engine import ExceptionContext
from sqlalchemy.orm import PropComparator
from sqlalchemy.sql.operators import eq, in_op, is_, is_not, ne

from .. import ConclaveError
from ._reencryption import Reencryption
from ._storage import USE_OBJECTS, Identifier, Layout, Plaintext, UnsupportedOperationError

Value = TypeVar("Value")


class EncryptedAttribute(PropComparator[Any], Generic[Value]):
    """An encrypted attribute of a model class, such as `Customer.email`.

    It can be compared with `None`. If it is searchable and has no tenants, `==` and `in_` work too.
    """

    def __init__(self, model: Any, layout: Layout, encode: Callable[[Value], Plaintext]) -> None:
        self._model = model
        self._layout = layout
        self._encode = encode

    def matches(self, *values: Value, tenant: Identifier | None = None) -> ColumnElement[bool]:
        """Returns the condition that a row of this tenant has one of the values, under any enabled key version."""
        layout = self._layout
        if not layout.index_key:
            raise UnsupportedOperationError(f"{layout.name} has no index; declare it with searchable=True")
        if layout.tenant_key and tenant is None:
            raise UnsupportedOperationError(f"{layout.name} is indexed for each tenant; use matches(value, tenant=…)")
        if any(isinstance(value, list | tuple | set | frozenset) for value in values):
            raise UnsupportedOperationError(f"to search {layout.name} for several values, use matches(*values)")

        plaintexts = [self._encode(value) for value in values]
        name = layout.tenant(inspect(self._model).mapper, tenant)

        parameter = bindparam(None, _IndexValues(layout, name, plaintexts), LargeBinary, unique=True, expanding=True)
        condition: ColumnElement[bool] = getattr(self._model, layout.index_key).in_(parameter)
        return condition & (getattr(self._model, layout.tenant_key) == tenant) if layout.tenant_key else condition

    def load(self, tenants: Iterable[Identifier]) -> None:
        """Fetches the keys of these tenants now, so that their rows stay usable during an outage."""
        layout = self._layout
        batches: dict[Any, list[bytes]] = {}
        for tenant in tenants:
            name = layout.tenant(inspect(self._model).mapper, tenant)
            batches.setdefault(layout.cipher(name), []).append(layout.associated_data(name))

        for cipher, associated_data_values in batches.items():
            cipher.load(associated_data_values)

    def reencrypt(self, engine: Engine, *, tenant: Identifier | None = None) -> int:
        """Brings all rows, or those of one tenant, to the primary version. Returns how many it has rewritten.

        This first waits until every writer uses that version, which takes up to the key's maximum cache age. It commits
        each row by itself and never overwrites a concurrent change, so you can interrupt it and run it again.
        It also checks that every row decrypts, and repairs index values that are missing or wrong.
        """
        if not isinstance(engine, Engine) or engine.dialect.is_async:
            raise UnsupportedOperationError("reencrypt needs an Engine from create_engine(), with a synchronous driver")

        return Reencryption(engine, inspect(self._model).mapper, self._layout, tenant).run()

    def operate(self, op: Any, *other: Any, **kwargs: Any) -> Any:
        if op in (eq, ne, is_, is_not) and other[0] is None:
            return op(getattr(self._model, self._layout.ciphertext_key), None)
        if op is eq:
            return self.matches(other[0])
        if op is in_op and isinstance(other[0], list | tuple | set | frozenset):
            return self.matches(*other[0])
        return self.__clause_element__()

    def reverse_operate(self, op: Any, other: Any, **kwargs: Any) -> NoReturn:
        self.__clause_element__()

    def adapt_to_entity(self, alias: Any) -> Self:
        """SQLAlchemy calls this for an attribute of `aliased(Model)`."""
        return type(self)(alias.entity, self._layout, self._encode)

    def __clause_element__(self) -> NoReturn:
        raise UnsupportedOperationError(
            f"{self._layout.name} is encrypted, so the database cannot read, sort or compare it; "
            "select whole objects, and find them with matches()"
        )

    def _bulk_update_tuples(self, value: object) -> NoReturn:
        """SQLAlchemy calls this for the `values` of an insert or update."""
        raise UnsupportedOperationError(f"a statement cannot encrypt {self._layout.name}; {USE_OBJECTS}")

    def _bulk_dml_setter(self, key: str) -> Callable[..., NoReturn]:
        """SQLAlchemy 2.1 calls the result for the mappings of a bulk operation, where it would ignore the attribute."""
        return self._bulk_update_tuples


class _IndexValues(Sequence[bytes]):
    """Computes its items at each execution, so that a statement stays correct after a rotation.

    A parameter with `callable_` would not do: cached loader criteria keep the function of their first execution.
    """

    def __init__(self, layout: Layout, tenant: str, plaintexts: list[Plaintext]) -> None:
        self._layout = layout
        self._tenant = tenant
        self._plaintexts = plaintexts

    def __iter__(self) -> Iterator[bytes]:
        return (index for plaintext in self._plaintexts for index in self._layout.lookup(plaintext, self._tenant))

    def __bool__(self) -> bool:
        return bool(self._plaintexts)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def __getitem__(self, position: Any) -> Any:
        return list(iter(self))[position]

    def __repr__(self) -> str:
        """Result caches build their keys from this, so it must differ between values."""
        return repr(list(iter(self)))


@event.listens_for(Engine, "handle_error")
def _keep_conclave_error(context: ExceptionContext) -> None:
    """Lets a failed lookup raise the same exception as a failed read or write, instead of a `StatementError`."""
    if isinstance(context.original_exception, ConclaveError):
        raise context.original_exception
