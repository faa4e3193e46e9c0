"""Encrypts stored rows again, under the version that a node has just called primary."""

import math

from .. import v1
from .._platform import now
from ..errors import VersionStateError
from .branch_keys import DerivedKeys, WrappedKey
from .fetch import Fetched
from .key_source import KeySource, granted
from .limits import check_column, checked_indexed_value, checked_plaintext
from .reader import Reader
from .records import Chunk, Reencrypted, at_record
from .uses import DERIVE, ENCRYPT


class Reencryption:
    """One call of `reencrypt`. Its caller does the waiting, so that asyncio needs no thread for that."""

    def __init__(self, source: KeySource, column: str | None, timeout: float | None) -> None:
        if column is not None:
            check_column(column)

        self._source = source
        self._reader = Reader(source)
        self._key = source.names.current
        self._column = column
        self._deadline = math.inf if timeout is None else now() + timeout
        self.results: list[Reencrypted] = []

    def attempt(self, chunk: Chunk) -> float:
        """Adds the chunk to `results` and returns 0, or returns the seconds after which to try it again."""
        writers = self._fetch([row.associated_data for row in chunk.values()], ENCRYPT)
        indexers = self._indexers(writers)
        waits_ms = [keys.reencrypt_after_ms for keys in indexers.values() if isinstance(keys, DerivedKeys)]
        if any(waits_ms):
            return self._pause(max(waits_ms))

        results = []
        for (position, row), plaintext in zip(chunk.items(), self._reader.decrypt_chunk(chunk), strict=True):
            with at_record(position):
                tenant = row.associated_data
                index, wait_ms = self._index(indexers.get(tenant), tenant, plaintext)
                if wait_ms:
                    return self._pause(wait_ms)

                request = self._source.request(self._key, tenant, ENCRYPT)
                key = granted(writers[tenant]) or self._source.message_key(request)
                results.append(Reencrypted(key.encrypt(checked_plaintext(plaintext), row.record_id), index))

        self.results += results
        return 0

    def _fetch(self, tenants: list[bytes], purpose: v1.BranchKeyPurpose) -> dict[bytes, Fetched]:
        fetched = self._source.fetch_many(self._source.request(self._key, tenant, purpose) for tenant in tenants)
        return {request.associated_data: keys for request, keys in fetched.items()}

    def _indexers(self, writers: dict[bytes, Fetched]) -> dict[bytes, Fetched]:
        """A key that writes format 1 has separate keys for its index."""
        if self._column is None:
            return {}

        tenants = [tenant for tenant, keys in writers.items() if isinstance(keys, WrappedKey)]
        return writers | self._fetch(tenants, DERIVE)

    def _index(self, fetched: Fetched, tenant: bytes, plaintext: bytes) -> tuple[bytes | None, int]:
        """Returns the index value, and the milliseconds for which a writer may still use an older version."""
        if self._column is None:
            return None, 0

        value = checked_indexed_value(plaintext)
        keys = granted(fetched)
        if isinstance(keys, DerivedKeys):
            return keys.index(self._column, value), keys.reencrypt_after_ms

        answer = self._source.compute_index(self._source.request(self._key, tenant, DERIVE), self._column, value)
        return answer.index_value, answer.reencrypt_after_ms

    def _pause(self, wait_ms: int) -> float:
        wait_s = wait_ms / 1_000
        if now() + wait_s <= self._deadline:
            return wait_s

        error = VersionStateError(
            f"clients may index under an older version of the key {self._key} for another {math.ceil(wait_s)} seconds",
            {"next": "re-encrypt after that time, or pass a longer timeout"},
        )
        error.retry_after = wait_s
        raise error
