"""Local encryption for asyncio."""

import asyncio
from collections.abc import Iterable

from .._threads import CallThreads
from .branch_keys import DerivedKeys
from .cipher import LocalCipher
from .ciphertext import checked_bytes
from .key_source import KeySource
from .limits import check_column, checked_indexed_value, checked_plaintext
from .reader import Reader
from .records import Records, Reencrypted, checked_row, checked_tenants, chunks
from .reencrypt import Reencryption
from .rewrap import rewrap_chunk
from .uses import DERIVE, ENCRYPT


class AsyncLocalCipher:
    """`LocalCipher` for asyncio. With a cached key, a single operation runs on the event loop without waiting.

    Calls and batches run on threads, but their input is iterated on the event loop.
    """

    def __init__(self, keys: KeySource, threads: CallThreads) -> None:
        self._cipher = LocalCipher(keys)
        self._source = keys
        self._names = keys.names
        self._reader = Reader(keys)
        self._on_thread = threads.wrap

    async def encrypt(self, plaintext: bytes, associated_data: bytes = b"", *, record_id: bytes = b"") -> bytes:
        """See `LocalCipher.encrypt`."""
        if key := self._source.cache().get(self._source.request(self._names.current, associated_data, ENCRYPT)):
            return key.encrypt(checked_plaintext(plaintext), checked_bytes("record_id", record_id))
        return await self._on_thread(self._cipher.encrypt)(plaintext, associated_data, record_id=record_id)

    async def decrypt(self, message: bytes | str, associated_data: bytes = b"", *, record_id: bytes = b"") -> bytes:
        """See `LocalCipher.decrypt`."""
        row = checked_row(message, associated_data, record_id)
        if key := self._reader.cached_key(row):
            return key.decrypt(row.ciphertext.data, row.record_id)
        return await self._on_thread(self._reader.decrypt_uncached)(row)

    async def decrypt_many(self, records: Records) -> list[bytes]:
        """See `LocalCipher.decrypt_many`."""
        decrypt = self._on_thread(self._reader.decrypt_chunk)
        return [plaintext for chunk in chunks(records) for plaintext in await decrypt(chunk)]

    async def load(self, associated_data_values: Iterable[bytes]) -> None:
        """See `LocalCipher.load`."""
        await self._on_thread(self._cipher.load)(checked_tenants(associated_data_values))

    async def index(self, column: str, value: bytes, associated_data: bytes = b"") -> bytes:
        """See `LocalCipher.index`."""
        check_column(column)
        value = checked_indexed_value(value)

        keys = self._source.cache().get(self._source.request(self._names.current, associated_data, DERIVE))
        if isinstance(keys, DerivedKeys):
            return keys.index(column, value)
        return await self._on_thread(self._cipher.index)(column, value, associated_data)

    async def lookup(self, column: str, value: bytes, associated_data: bytes = b"") -> list[bytes]:
        """See `LocalCipher.lookup`."""
        check_column(column)
        value = checked_indexed_value(value)

        found = []
        for name in self._names.in_lookup_order:
            request = self._source.request(name, associated_data, DERIVE)
            keys = self._source.cache().get(request)
            if isinstance(keys, DerivedKeys):
                found += keys.lookup(column, value)
            else:
                found += await self._on_thread(self._cipher._lookup_values)(request, column, value)
        return list(dict.fromkeys(found))

    async def reencrypt(
        self, records: Records, column: str | None = None, *, timeout: float | None = None
    ) -> list[Reencrypted]:
        """See `LocalCipher.reencrypt`. The wait occupies no thread, and can be cancelled."""
        job = Reencryption(self._source, column, timeout)
        for chunk in chunks(records):
            while pause := await self._on_thread(job.attempt)(chunk):
                await asyncio.sleep(pause)
        return job.results

    async def rewrap(self, records: Records) -> list[bytes]:
        """See `LocalCipher.rewrap`."""
        rewrap = self._on_thread(rewrap_chunk)
        return [message for chunk in chunks(records) for message in await rewrap(self._source, chunk)]
