"""The public methods of local encryption."""

import time
from collections.abc import Iterable

from .branch_keys import BranchKey, DerivedKeys, MessageKey, WrappedKey
from .ciphertext import checked_bytes
from .key_source import KeySource, granted
from .limits import check_column, checked_indexed_value, checked_plaintext
from .reader import Reader
from .records import Records, Reencrypted, at_record, checked_row, checked_tenants, chunks
from .reencrypt import Reencryption
from .rewrap import rewrap_chunk
from .uses import DERIVE, ENCRYPT, KeyRequest


class LocalCipher:
    """Encrypts and decrypts messages without a call for each. `Client.local` returns one. Threads can share it.

    A method that takes `records` accepts `Record`s, plain tuples and bare ciphertexts. If a record fails, the method
    raises that error, with the record's position in `details["record"]`.
    """

    def __init__(self, keys: KeySource) -> None:
        self._source = keys
        self._names = keys.names
        self._reader = Reader(keys)

    def encrypt(self, plaintext: bytes, associated_data: bytes = b"", *, record_id: bytes = b"") -> bytes:
        """Encrypts up to 16 MiB. Decrypting needs the same `associated_data` and `record_id`.

        The cluster sees `associated_data` and applies the conditions of role bindings to it, so each value has a branch
        key of its own. Put a value that differs in each message, such as a row's primary key, into `record_id`.
        """
        plaintext = checked_plaintext(plaintext)
        record_id = checked_bytes("record_id", record_id)

        request = self._source.request(self._names.current, associated_data, ENCRYPT)
        key = self._source.cache().get(request) or self._fetch_writer(request)
        return key.encrypt(plaintext, record_id)

    def decrypt(self, message: bytes | str, associated_data: bytes = b"", *, record_id: bytes = b"") -> bytes:
        """Decrypts a message of either format, a ciphertext of `Client.encrypt` or a stream, also in hex or base64."""
        row = checked_row(message, associated_data, record_id)
        key = self._reader.cached_key(row)
        return key.decrypt(row.ciphertext.data, row.record_id) if key else self._reader.decrypt_uncached(row)

    def decrypt_many(self, records: Records) -> list[bytes]:
        """Like `decrypt`, but fetches the missing branch keys of up to 1,000 records in one call."""
        return [plaintext for chunk in chunks(records) for plaintext in self._reader.decrypt_chunk(chunk)]

    def load(self, associated_data_values: Iterable[bytes]) -> None:
        """Fetches the branch keys of these tenants ahead of their use. A refusal is raised after all others are loaded.

        With format 2, that covers all of their messages and index values. With format 1, it covers only new messages.
        """
        tenants = checked_tenants(associated_data_values)
        requests = [self._source.request(self._names.current, tenant, ENCRYPT) for tenant in tenants]
        writers = self._source.load(requests)

        # Previous keys, and a key that has gone back to format 1, may have rows of format 2.
        self._source.load(
            request._replace(key=name, purpose=DERIVE)
            for request in requests
            for name in self._names.all
            if name != request.key or isinstance(writers[request], WrappedKey)
        )

        for position, request in enumerate(requests):
            with at_record(position):
                granted(writers[request])

    def index(self, column: str, value: bytes, associated_data: bytes = b"") -> bytes:
        """Returns the 36 bytes to store beside an encrypted `value`, so that `lookup` finds its row."""
        check_column(column)
        value = checked_indexed_value(value)

        request = self._source.request(self._names.current, associated_data, DERIVE)
        if keys := self._derived_keys(request):
            return keys.index(column, value)
        return self._source.compute_index(request, column, value).index_value

    def lookup(self, column: str, value: bytes, associated_data: bytes = b"") -> list[bytes]:
        """Returns every index value that a row with `value` can have: one for each enabled version of each key.

        Those of the previous keys come first, so that the order stays the same while an alias moves.
        """
        check_column(column)
        value = checked_indexed_value(value)

        found = []
        for name in self._names.in_lookup_order:
            found += self._lookup_values(self._source.request(name, associated_data, DERIVE), column, value)
        return list(dict.fromkeys(found))

    def reencrypt(
        self, records: Records, column: str | None = None, *, timeout: float | None = None
    ) -> list[Reencrypted]:
        """Encrypts ciphertexts of any kind again, under the version that is primary during this call.

        With `column`, it also indexes each plaintext, after waiting until all clients index under that version. If that
        would take more than `timeout` seconds, it raises `VersionStateError` at once, with the time in `retry_after`.
        """
        job = Reencryption(self._source, column, timeout)
        for chunk in chunks(records):
            while pause := job.attempt(chunk):
                time.sleep(pause)
        return job.results

    def rewrap(self, records: Records) -> list[bytes]:
        """Moves remote ciphertexts and messages of format 1 to their key's primary version, without seeing a plaintext.

        Messages that shared a branch key still share it, also across calls of one client.
        """
        return [message for chunk in chunks(records) for message in rewrap_chunk(self._source, chunk)]

    def _fetch_writer(self, request: KeyRequest) -> BranchKey | MessageKey:
        return granted(self._source.fetch_one(request)) or self._source.message_key(request)

    def _derived_keys(self, request: KeyRequest) -> DerivedKeys | None:
        keys = self._source.cache().get(request) or granted(self._source.fetch_one(request))
        return keys if isinstance(keys, DerivedKeys) else None

    def _lookup_values(self, request: KeyRequest, column: str, value: bytes) -> list[bytes]:
        if keys := self._derived_keys(request):
            return keys.lookup(column, value)
        return self._source.compute_index(request, column, value).lookup_values
