"""Re-encrypts a column while the application keeps writing to it."""

import logging
import time
import warnings
from collections.abc import Iterator, Sequence
from types import SimpleNamespace
from typing import Any

from sqlalchemy import Engine, or_, select, text, tuple_
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import Mapper

from .. import CiphertextInfo, ConclaveError, LocalCipher, Record, errors, inspect
from ._storage import Identifier, Layout

# How many rows are in memory at once.
PAGE_ROWS = 500
# Three passes suffice unless some program keeps writing an old version or format.
MAX_PASSES = 10
TRANSACTION_POLL_S = 0.1
# The table is matched by its name alone, because an engine may translate the schema.
OPEN_WRITERS = text(
    "SELECT virtualtransaction FROM pg_locks JOIN pg_class ON pg_class.oid = relation"
    " WHERE relname = :name AND mode = 'RowExclusiveLock'"
    " AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
)

log = logging.getLogger("conclave")


class Reencryption:
    def __init__(self, engine: Engine, mapper: Mapper[Any], layout: Layout, tenant: Identifier | None) -> None:
        self._engine = engine
        self._mapper = mapper
        self._layout = layout
        self._tenant = tenant
        self._column = layout.name if layout.index_key else None
        self._targets: dict[str, CiphertextInfo] = {}
        self._rewritten = 0
        self._conflict: IntegrityError | None = None

    def run(self) -> int:
        self._run_pass(verify=True)
        if self._tenant is not None and not self._targets:
            warnings.warn(f"{self._layout.name} has no values for the tenant {self._tenant!r}", stacklevel=3)

        # Even without rows, a writer may be about to add one under the old version.
        if self._tenant is not None or not self._layout.tenant_key:
            self._target(self._layout.tenant(self._mapper, self._tenant))
        elif not self._targets and isinstance(self._layout.ciphers, LocalCipher):
            self._target("")

        for _ in range(MAX_PASSES):
            self._wait_for_open_writers()
            if not self._run_pass(verify=False):
                return self._rewritten
            # In the first pass, a conflict may be with a wrong index value that is not repaired yet.
            if self._conflict:
                raise self._conflict

        advice = "upgrade or stop the program that writes them, and re-encrypt again"
        raise errors.VersionStateError(f"{self._layout.name} keeps getting outdated values", {"next": advice})

    def _run_pass(self, *, verify: bool) -> bool:
        """Returns whether any row was outdated."""
        self._conflict = None
        has_found = False
        for page in self._pages():
            outdated: dict[str, list[SimpleNamespace]] = {}
            for row in page:
                if getattr(row, self._layout.ciphertext_key) is None:
                    self._rewritten += self._clear_index(row)
                    continue

                tenant = self._layout.tenant_of(self._mapper, row)
                if not self._is_current(row, self._target(tenant)) or (verify and not self._is_intact(row, tenant)):
                    outdated.setdefault(tenant, []).append(row)

            for tenant, rows in outdated.items():
                self._rewrite(tenant, rows)
                has_found = True
        return has_found

    def _pages(self) -> Iterator[Sequence[SimpleNamespace]]:
        layout = self._layout
        model = self._mapper.class_
        order = layout.primary_key(self._mapper)
        keys = dict.fromkeys([*order, layout.ciphertext_key, layout.index_key, layout.tenant_key, layout.record_key])

        first = select(*(getattr(model, key).label(key) for key in keys if key))
        stored = [getattr(model, key) for key in (layout.ciphertext_key, layout.index_key) if key]
        first = first.where(or_(*(column.is_not(None) for column in stored)))
        first = first.order_by(*order.values()).limit(PAGE_ROWS)
        if layout.tenant_key and self._tenant is not None:
            first = first.where(getattr(model, layout.tenant_key) == self._tenant)

        query = first
        while True:
            with self._engine.connect() as connection:
                # A `Row` has attributes of its own, which could hide those of the model.
                page = [SimpleNamespace(**row._asdict()) for row in connection.execute(query)]
            yield page

            if len(page) < PAGE_ROWS:
                return
            query = first.where(tuple_(*order.values()) > tuple(getattr(page[-1], key) for key in order))

    def _target(self, tenant: str) -> CiphertextInfo:
        """Returns the key, version and format that a tenant's rows should have, once all writers use them."""
        if tenant not in self._targets:
            cipher = self._layout.cipher(tenant)
            associated_data = self._layout.associated_data(tenant)
            # With a column, `reencrypt` waits by itself.
            if self._column is None:
                time.sleep(cipher._source.old_versions_written_for_s(associated_data))

            [probe] = cipher.reencrypt([Record(cipher.encrypt(b"", associated_data), associated_data)], self._column)
            self._targets[tenant] = inspect(probe.message)
        return self._targets[tenant]

    def _is_current(self, row: SimpleNamespace, target: CiphertextInfo) -> bool:
        index_key = self._layout.index_key
        if index_key and not (getattr(row, index_key) or b"").startswith(target.version.to_bytes(4)):
            return False

        try:
            return inspect(getattr(row, self._layout.ciphertext_key)) == target
        except ConclaveError as error:
            self._layout.name_row(error, self._mapper, row)
            raise

    def _is_intact(self, row: SimpleNamespace, tenant: str) -> bool:
        """A program whose model has no index changes a value and leaves the old index value behind."""
        layout = self._layout
        value = layout.decrypt(self._mapper, row)
        return not layout.index_key or getattr(row, layout.index_key) in layout.lookup(value, tenant)

    def _rewrite(self, tenant: str, rows: list[SimpleNamespace]) -> None:
        layout = self._layout
        associated_data = layout.associated_data(tenant)
        records = [
            Record(getattr(row, layout.ciphertext_key), associated_data, layout.record_id_of(self._mapper, row))
            for row in rows
        ]
        try:
            results = layout.cipher(tenant).reencrypt(records, self._column)
        except ConclaveError as error:
            if "record" in error.details:
                layout.name_row(error, self._mapper, rows[int(error.details["record"])])
            raise
        # The key may have been rotated again.
        self._targets[tenant] = inspect(results[-1].message)

        for row, result in zip(rows, results, strict=True):
            values: dict[str, bytes | None] = {layout.ciphertext_key: result.message}
            if layout.index_key:
                values[layout.index_key] = result.index

            try:
                self._rewritten += self._update(row, values)
            except IntegrityError as error:
                self._record_conflict(error, row, result.index)
                # A wrong index value could block another row in turn.
                if not self._is_intact(row, tenant):
                    self._clear_index(row)

    def _clear_index(self, row: SimpleNamespace) -> int:
        return self._update(row, {self._layout.index_key: None}) if self._layout.index_key else 0

    def _update(self, row: SimpleNamespace, values: dict[str, bytes | None]) -> int:
        """Commits one row, because holding the locks of several could deadlock with the application."""
        key = self._layout.ciphertext_key
        is_unchanged = self._mapper.columns[key] == getattr(row, key)
        with self._engine.connect() as connection:
            # At a stricter level, a concurrent change would fail the statement instead of making it skip the row.
            if self._engine.dialect.name == "postgresql":
                connection.execution_options(isolation_level="READ COMMITTED")

            with connection.begin():
                return connection.execute(self._layout.rewrite(self._mapper, row, values).where(is_unchanged)).rowcount

    def _record_conflict(self, error: IntegrityError, row: SimpleNamespace, index: bytes | None) -> None:
        layout = self._layout
        self._conflict = self._conflict or error
        layout.name_row(self._conflict, self._mapper, row)
        if not layout.index_key:
            return

        query = select(*(column.label(key) for key, column in layout.primary_key(self._mapper).items()))
        with self._engine.connect() as connection:
            for other in connection.execute(query.where(self._mapper.columns[layout.index_key] == index)):
                identity = layout.identity(self._mapper, SimpleNamespace(**other._asdict()))
                self._conflict.add_note(f"The row with {identity} has the same value; change or delete one of them.")

    def _wait_for_open_writers(self) -> None:
        """An open transaction may have written the old version, in a row that no pass can see yet."""
        if self._engine.dialect.name != "postgresql":
            return

        waiting = self._open_writers()
        if waiting:
            log.info("the re-encryption of %s waits for %d open transactions", self._layout.name, len(waiting))
        while waiting:
            time.sleep(TRANSACTION_POLL_S)
            waiting &= self._open_writers()

    def _open_writers(self) -> set[str]:
        table = self._mapper.columns[self._layout.ciphertext_key].table
        with self._engine.connect() as connection:
            return set(connection.scalars(OPEN_WRITERS, {"name": table.name}))
