"""The caches of a client and its copies, and what the client's own calls do to them."""

import contextlib
import os
from typing import Any

from .. import v1
from .._calls import Caller
from .._error import ConclaveError, ConfigurationError
from .._native import start_thread
from .cache import CacheStats, KeyCache
from .link import INCONCLUSIVE_ERRORS, SILENCE_S, Link
from .reloader import reload
from .uses import WatchedUse, WatchGroup
from .watcher import Watcher

DEFAULT_CACHE_SIZE = 100_000
# The changes whose names begin so withdraw nothing. Any other change may, including a future one.
HARMLESS_CHANGES = ("Keys/Create", "Access/Create", "Access/RenewToken", "Instances/Create", "Events/")
# A node that has just made a change is more likely busy than gone.
CHECK_TIMEOUT_S = 3.0


class ClientCaches:
    """Has one cache for each instance, because a stream resolves aliases in one instance."""

    def __init__(self, capacity: int) -> None:
        if not isinstance(capacity, int) or capacity < 1:
            advice = "pass the number of branch keys to keep, or leave it out"
            raise ConfigurationError(f"cache_size must be at least 1, not {capacity!r}", {"next": advice})

        self._capacity = capacity
        self._caches: dict[str | None, tuple[KeyCache, Link]] = {}
        self._process = os.getpid()

    def of(self, caller: Caller) -> KeyCache:
        caches = self._of_this_process()
        instance = caller.headers.get("x-conclave-instance")
        return (caches.get(instance) or caches.setdefault(instance, self._new_cache(Link.of(caller))))[0]

    def stats(self) -> CacheStats:
        parts = [cache.stats() for cache, _ in self._all()]
        return CacheStats(
            hits=sum(part.hits for part in parts),
            misses=sum(part.misses for part in parts),
            evictions=sum(part.evictions for part in parts),
            entries=sum(part.entries for part in parts),
            capacity=self._capacity,
        )

    def clear(self) -> None:
        for cache, _ in self._all():
            cache.clear()

    def after_change(self, method: str, answer: Any) -> None:
        """Has a node check the uses that the client's own change can affect, before that call returns."""
        if method.startswith(HARMLESS_CHANGES):
            return

        changed_key = answer if isinstance(answer, v1.KeyAnswer) else None
        for cache, link in self._all():
            unchecked = _check(cache, link, changed_key, CHECK_TIMEOUT_S)
            # Other changes rarely affect a use, and must not cost all tenants at the start of an outage.
            if changed_key:
                cache.withdraw(unchecked, reload=True)

    def after_new_credentials(self) -> None:
        """Drops what the new credentials may not use. If no node can tell, that is left to the watchers."""
        for cache, link in self._all():
            _check(cache, link, None, SILENCE_S)

    def _all(self) -> list[tuple[KeyCache, Link]]:
        return list(self._of_this_process().values())

    def _of_this_process(self) -> dict[str | None, tuple[KeyCache, Link]]:
        # A forked child has no watchers, and may have inherited a held lock.
        if self._process != os.getpid():
            self._caches = {}
            self._process = os.getpid()
        return self._caches

    def _new_cache(self, link: Link) -> tuple[KeyCache, Link]:
        def start_watcher(cache: KeyCache, group: WatchGroup) -> None:
            start_thread("conclave-watch", lambda: Watcher(link.copy(), cache, group).run())

        def start_reloader(cache: KeyCache) -> None:
            start_thread("conclave-reload", lambda: reload(link.copy(), cache))

        return KeyCache(self._capacity, start_watcher, start_reloader), link


def _check(cache: KeyCache, template: Link, changed_key: v1.KeyAnswer | None, timeout: float) -> list[WatchedUse]:
    """Applies one immediate check to the uses of a key, or of all keys. Returns those that no node has checked."""
    cache.note_change()
    groups = cache.uses_of(lambda item: changed_key is None or _is_use_of(item, changed_key))
    failures = 0

    with contextlib.closing(template.copy()) as link:
        while groups and failures < link.node_count:
            try:
                with contextlib.closing(link.watch(groups[-1], timeout)) as stream:
                    cache.confirm(groups[-1], next(stream), None)
                groups.pop()
            except (ConclaveError, StopIteration) as error:
                if isinstance(error, (*INCONCLUSIVE_ERRORS, StopIteration)) or link.recovers_from(error):
                    failures += 1
                    link.move_to_next_node()
                else:
                    cache.withdraw(groups.pop())

    return [use for uses in groups for use in uses]


def _is_use_of(item: v1.CachedUse, changed: v1.KeyAnswer) -> bool:
    """A change can move an alias, so a cached use of another key may have that alias."""
    alias = item.key.removeprefix("key:").rpartition("/")[2]
    return item.key_id == changed.key_id or (changed.key is not None and alias in changed.key.aliases)
