"""Local encryption: messages are encrypted in this process, under cached branch keys that the cluster can withdraw."""

import dataclasses
import time

from . import services, v1
from ._calls import Caller
from ._key_cache import Entry, KeyCache, KeyName, WatchedUse, now
from ._local_message import BranchKey, checked_bytes, wrapped_key
from ._threads import CallThreads
from ._watcher import Watcher


class BranchKeys:
    """Gets the branch keys of one key and context, from the client's cache or from the cluster."""

    def __init__(self, caller: Caller, key: str, context: bytes) -> None:
        self._caller, self._key, self._context = caller, key, checked_bytes("context", context)
        # A stream has one instance, in which it resolves aliases.
        caches, instance = caller.cluster.key_caches, caller.headers.get("x-conclave-instance")
        self._cache = caches.get(instance) or caches.setdefault(instance, KeyCache())

    def name(self, associated_data: bytes, wrapped: bytes = b"") -> KeyName:
        return KeyName(self._key, self._context, checked_bytes("associated_data", associated_data), wrapped)

    def cached(self, name: KeyName) -> BranchKey | None:
        return self._cache.get(name, self._credentials())

    def fetch(self, name: KeyName) -> BranchKey:
        lock, deadline = self._cache.fetch_lock(name), time.monotonic() + self._caller.timeout
        is_locked = lock.acquire(timeout=self._caller.timeout / 2)
        try:
            return self.cached(name) or self._call(name, deadline - time.monotonic())
        finally:
            if is_locked:
                lock.release()

    def _credentials(self) -> object:
        return self._caller.cluster.token, self._caller.cluster.tls.context

    def _call(self, name: KeyName, timeout: float) -> BranchKey:
        crypto = services.Crypto(dataclasses.replace(self._caller, timeout=timeout))
        (key, context, associated_data, wrapped), asked, credentials = name, now(), self._credentials()
        if wrapped:
            answer = crypto.decrypt_branch_key(
                key=key, context=context, associated_data=associated_data, ciphertext=wrapped
            )
        else:
            answer = crypto.generate_branch_key(key=key, context=context, associated_data=associated_data)
        branch_key = BranchKey(answer.plaintext, wrapped or answer.wrapped)
        if answer.max_cache_age_s:
            item = v1.CachedUse(
                key=key or answer.key_id,
                key_id=answer.key_id,
                version=answer.version,
                associated_data=associated_data,
                encrypts=not wrapped,
                seal_generation=answer.seal_generation,
            )
            watched = WatchedUse(item, created=asked, expires=asked + answer.max_cache_age_s, used=asked)
            watcher = Watcher(self._caller, self._cache)
            self._cache.insert(name, Entry(branch_key, watched, used=asked), credentials, watcher.run)
        return branch_key


class LocalCipher:
    """Encrypts and decrypts messages without a call for each. `Client.local` returns one. Threads can share it."""

    def __init__(self, keys: BranchKeys) -> None:
        self._keys = keys

    def encrypt(self, plaintext: bytes, associated_data: bytes = b"", *, record_id: bytes = b"") -> bytes:
        """Encrypts up to 16 MiB. Decrypting needs the same `associated_data` and `record_id`.

        The cluster sees `associated_data` and applies the conditions of role bindings to it, so each value has a branch
        key of its own. Put a value that differs in each message, such as a row's primary key, into `record_id`.
        """
        name = self._keys.name(associated_data)
        return (self._keys.cached(name) or self._keys.fetch(name)).encrypt(plaintext, record_id)

    def decrypt(self, message: bytes, associated_data: bytes = b"", *, record_id: bytes = b"") -> bytes:
        """Decrypts a message of this key. If the key no longer allows caching, each message takes a call."""
        name = self._keys.name(associated_data, wrapped_key(message))
        return (self._keys.cached(name) or self._keys.fetch(name)).decrypt(message, record_id)


class AsyncLocalCipher:
    """`LocalCipher` for asyncio. With a cached key, it runs on the event loop without waiting."""

    def __init__(self, keys: BranchKeys, threads: CallThreads) -> None:
        self._keys, self._fetch = keys, threads.wrap(keys.fetch)

    async def encrypt(self, plaintext: bytes, associated_data: bytes = b"", *, record_id: bytes = b"") -> bytes:
        """See `LocalCipher.encrypt`."""
        name = self._keys.name(associated_data)
        return (self._keys.cached(name) or await self._fetch(name)).encrypt(plaintext, record_id)

    async def decrypt(self, message: bytes, associated_data: bytes = b"", *, record_id: bytes = b"") -> bytes:
        """See `LocalCipher.decrypt`."""
        name = self._keys.name(associated_data, wrapped_key(message))
        return (self._keys.cached(name) or await self._fetch(name)).decrypt(message, record_id)
