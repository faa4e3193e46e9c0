"""Decrypts every kind of ciphertext, singly or in batches."""

import contextlib
import io

from .. import _streams, v1
from .._error import ConclaveError
from ..errors import CiphertextInvalidError
from . import batches
from .branch_keys import BranchKey, MessageKey
from .ciphertext import WRAPPED_BYTES
from .key_source import KeySource
from .records import Chunk, Row, at_record
from .uses import UNWRAP

# The associated data and the prefix, which together select a branch key.
Branch = tuple[bytes, bytes]


class Reader:
    def __init__(self, source: KeySource) -> None:
        self._source = source
        self._names = source.names

    def cached_key(self, row: Row) -> BranchKey | None:
        prefix = row.ciphertext.prefix
        if not prefix:
            return None

        cache = self._source.cache()
        for name in self._names.all:
            request = self._source.read_request(name or row.ciphertext.info().key_id, row.associated_data, prefix)
            if key := cache.get(request, prefix):
                return key
        return None

    def decrypt_uncached(self, row: Row) -> bytes:
        key_id = row.ciphertext.info().key_id
        if row.ciphertext.prefix:
            key = self._names.try_one(key_id, lambda name: self._fetch_key(name, row))
            return key.decrypt(row.ciphertext.data, row.record_id)

        if refusal := self._unbound_refusal(row):
            advice = "while a column moves to local encryption, pass accept_unbound=True to local()"
            raise CiphertextInvalidError(refusal, {"next": advice})
        return self._names.try_one(key_id, lambda name: self._decrypt_remotely(name, row))

    def decrypt_chunk(self, chunk: Chunk) -> list[bytes]:
        keys = self._branch_keys(chunk)
        envelopes = self._decrypt_envelopes(chunk)

        plaintexts = []
        for position, row in chunk.items():
            with at_record(position):
                key = keys.get((row.associated_data, row.ciphertext.prefix))
                result = key.decrypt(row.ciphertext.data, row.record_id) if key else envelopes.get(position)
                if isinstance(result, ConclaveError):
                    raise result
                # What remains needs a call of its own, which also yields the exact error.
                plaintexts.append(self.decrypt_uncached(row) if result is None else result)
        return plaintexts

    def _unbound_refusal(self, row: Row) -> str | None:
        """A wrapped branch key is a remote ciphertext too, so accepting one in any row would reveal all others."""
        if self._source.accept_unbound:
            return None
        if row.record_id:
            return "a record ID was given, but only a locally encrypted message is bound to one"
        if row.ciphertext.layout.kind == "remote" and len(row.ciphertext.data) == WRAPPED_BYTES:
            return "this remote ciphertext holds 32 bytes, so it could be a wrapped branch key"
        return None

    def _fetch_key(self, name: str, row: Row) -> BranchKey | MessageKey:
        message = row.ciphertext
        request = self._source.read_request(name, row.associated_data, message.prefix)

        fetched = self._source.fetch_one(request, message.prefix)
        if isinstance(fetched, BranchKey) and fetched.reads(message.prefix):
            return fetched
        if isinstance(fetched, ConclaveError) and request.purpose == UNWRAP:
            raise fetched

        # A request for derived keys names no message, so only this call can tell what is wrong with one.
        return self._source.message_key(request, message.data[: message.layout.header_bytes])

    def _decrypt_remotely(self, name: str, row: Row) -> bytes:
        source = io.BytesIO(row.ciphertext.data)
        target = io.BytesIO()
        _streams.decrypt(self._source.crypto, name, source, target, row.associated_data, self._source.context)
        return target.getvalue()

    def _branch_keys(self, chunk: Chunk) -> dict[Branch, BranchKey]:
        """Returns the branch keys that the cache has or that a node grants."""
        keys: dict[Branch, BranchKey] = {}
        missing: dict[Branch, str] = {}

        samples = {(row.associated_data, row.ciphertext.prefix): row for row in chunk.values() if row.ciphertext.prefix}
        for branch, row in samples.items():
            # A damaged header is reported when its record's turn comes.
            with contextlib.suppress(CiphertextInvalidError):
                if key := self.cached_key(row):
                    keys[branch] = key
                else:
                    missing[branch] = row.ciphertext.info().key_id

        fetched = self._names.try_many(missing, self._fetch_branch_keys)
        return keys | {branch: key for branch, key in fetched.items() if isinstance(key, BranchKey)}

    def _fetch_branch_keys(self, named: list[tuple[str, Branch]]) -> list[BranchKey | None]:
        requests = [self._source.read_request(name, *branch) for name, branch in named]
        fetched = self._source.fetch_many(requests)

        keys = []
        for request, (_, (_, prefix)) in zip(requests, named, strict=True):
            key = fetched[request]
            keys.append(key if isinstance(key, BranchKey) and key.reads(prefix) else None)
        return keys

    def _decrypt_envelopes(self, chunk: Chunk) -> dict[int, bytes | ConclaveError]:
        def call(items: list[v1.DecryptRequest]) -> list[v1.DecryptResult]:
            return self._source.crypto.batch_decrypt(items=items).results

        def attempt(named: list[tuple[str, int]]) -> list[bytes | ConclaveError]:
            items = [
                v1.DecryptRequest(
                    key=name,
                    ciphertext=chunk[position].ciphertext.data,
                    associated_data=chunk[position].associated_data,
                    context=self._source.context,
                )
                for name, position in named
            ]
            results = batches.send(items, call)
            return [result.done.plaintext if result.done else batches.error_of(result.refused) for result in results]

        key_ids = {
            position: row.ciphertext.info().key_id
            for position, row in chunk.items()
            if row.ciphertext.layout.kind == "remote" and not self._unbound_refusal(row)
        }
        return self._names.try_many(key_ids, attempt)
