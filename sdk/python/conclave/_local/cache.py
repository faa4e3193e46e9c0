"""The branch keys of one instance, and until when each may be used. No lookup, insertion or eviction scans them."""

import contextlib
import json
import threading
import weakref
from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from .. import _codec, v1
from .._native import new_lock
from .._platform import now
from .backoff import Backoff
from .branch_keys import BranchKey, WrappedKey
from .recent import Recent
from .uses import UNWRAP, Confirmation, KeyRequest, WatchedUse, WatchGroup

# After this time a branch key is fetched again, so that the audit log and the usage counts show it every day.
LIFETIME_S = 24 * 3_600


@dataclass(frozen=True)
class CacheStats:
    """The counters of a client's cache in this process, added up over its instances."""

    hits: int
    """How often a branch key was found in the cache."""
    misses: int
    """How often a key had to come from a node instead."""
    evictions: int
    """The entries that were dropped to make room. If this rises steadily, raise `cache_size`."""
    entries: int
    """An entry is one branch key of format 1, or all of one tenant's branch keys of format 2."""
    capacity: int
    """The client's `cache_size`, which applies to each instance."""


class Grant(NamedTuple):
    """A branch key, with the requests that it may serve and the use to watch for each."""

    key: BranchKey
    uses: dict[KeyRequest, v1.CachedUse]
    age_s: int


class Ticket(NamedTuple):
    """The state of the cache before a call, with which its results are inserted."""

    asked: float
    changes: int
    clears: int


class KeyCache:
    def __init__(
        self,
        capacity: int,
        start_watcher: Callable[["KeyCache", WatchGroup], None],
        start_reloader: Callable[["KeyCache"], None],
    ) -> None:
        self._capacity = capacity
        self._start_watcher = start_watcher
        self._start_reloader = start_reloader
        self._lock = new_lock()

        self._slots: dict[KeyRequest, tuple[BranchKey, WatchedUse]] = {}
        # The requests that each branch key serves. The least recently used key comes first.
        self._entries: OrderedDict[BranchKey, list[KeyRequest]] = OrderedDict()
        self._uses: dict[str, WatchedUse] = {}
        self._groups: list[WatchGroup] = []
        self._reloads: set[KeyRequest] = set()
        self._has_reloader = False
        self._fetches: weakref.WeakValueDictionary[KeyRequest, threading.Lock] = weakref.WeakValueDictionary()

        self._changes = self._clears = 0
        self._hits = self._misses = self._evictions = 0

        self.backoff = Backoff()
        """When the next reload may begin."""
        self.without_branch_keys = Recent[KeyRequest, None](capacity)
        """The requests, without their wrapped keys, for which a node has said to use message keys."""
        self.rewrapped = Recent[tuple[bytes, int], bytes](capacity)
        """What each wrapped branch key has become under a key version."""

    def get(self, request: KeyRequest, prefix: bytes = b"") -> BranchKey | None:
        """Returns a usable branch key. With `prefix`, it must also decrypt the messages that begin so."""
        with self._lock:
            slot = self._slots.get(request)
            if slot is None:
                return None

            key, use = slot
            if not use.is_confirmed or use.has_expired(now()) or (prefix and not key.reads(prefix)):
                return None

            self._entries.move_to_end(key)
            self._hits += 1
            return key

    def __contains__(self, request: KeyRequest) -> bool:
        slot = self._slots.get(request)
        return slot is not None and not slot[1].has_expired(now())

    def count_misses(self, count: int) -> None:
        with self._lock:
            self._misses += count

    def stats(self) -> CacheStats:
        with self._lock:
            return CacheStats(self._hits, self._misses, self._evictions, len(self._entries), self._capacity)

    def fetch_lock(self, request: KeyRequest) -> "threading.Lock":
        """Returns the lock with which concurrent misses of one request make one call."""
        new = threading.Lock()
        with self._lock:
            return self._fetches.setdefault(request, new)

    def ticket(self) -> Ticket:
        return Ticket(now(), self._changes, self._clears)

    def insert(self, request: KeyRequest, grant: Grant, ticket: Ticket) -> BranchKey:
        """Caches the result of `request`, and returns the branch key to use for it."""
        encoded = {served: json.dumps(_codec.encode(item)) for served, item in grant.uses.items()}

        with self._lock:
            if not grant.age_s or ticket.clears != self._clears:
                return grant.key

            key = self._key_to_keep(request, grant.key, encoded.get(request))
            if key is grant.key:
                for served, item in grant.uses.items():
                    self._fill_slot(served, key, self._intern(item, encoded[served], ticket.asked, grant.age_s))

            # A response that was in flight during a change may predate it, and must wait for the watcher's first check.
            if ticket.changes == self._changes:
                for use in filter(None, map(self._uses.get, encoded.values())):
                    use.is_confirmed = True

            if len(self._entries) > self._capacity:
                for evicted in list(next(iter(self._entries.values()))):
                    self._remove_slot(evicted)
                self._evictions += 1
            return key

    def clear(self) -> None:
        with self._lock:
            self._clears += 1
            self._reloads.clear()
            for use in list(self._uses.values()):
                self._end_use(use)

    def note_change(self) -> None:
        """Makes the new uses of the responses that are in flight wait for a check."""
        with self._lock:
            self._changes += 1

    def uses_of(self, is_wanted: Callable[[v1.CachedUse], bool]) -> list[list[WatchedUse]]:
        """Returns the matching uses, by stream."""
        with self._lock:
            groups = ([use for use in group.uses if is_wanted(use.item)] for group in self._groups)
            return [uses for uses in groups if uses]

    def uses_to_watch(self, group: WatchGroup) -> list[WatchedUse]:
        """Returns what the group's next stream must watch. If that is nothing, its watcher must end."""
        with self._lock:
            moment = now()
            for expired in [use for use in group.uses if use.has_expired(moment)]:
                self._end_use(expired)

            group.has_new_use = False
            if not group.uses:
                self._groups.remove(group)
            return list(group.uses)

    def confirm(self, uses: Sequence[WatchedUse], check: v1.WatchKeysAnswer, confirmation: Confirmation | None) -> None:
        """Applies a check that lists its ages. Without `confirmation`, the check only withdraws and shortens."""
        ages = dict(enumerate(check.max_cache_age_s))
        outdated = set(check.outdated)

        with self._lock:
            for position, use in enumerate(uses):
                age_s = ages.get(position, 0)
                if not age_s:
                    self._end_use(use, reload=position in outdated)
                elif confirmation is None:
                    use.age_s = min(use.age_s, age_s)
                elif confirmation.at >= use.created + LIFETIME_S:
                    self._end_use(use, reload=True)
                else:
                    use.confirmation = confirmation
                    use.age_s = age_s
                    use.is_confirmed = True

    def withdraw(self, uses: Iterable[WatchedUse], *, reload: bool = False) -> None:
        with self._lock:
            for use in uses:
                self._end_use(use, reload=reload)

    def take_reloads(self) -> tuple[set[KeyRequest], Ticket]:
        """Returns what must be fetched again. If that is nothing, the reloader must end."""
        with self._lock:
            requests = self._reloads
            self._reloads = set()
            self._has_reloader = bool(requests)
            return requests, self.ticket()

    def retry_reloads(self, requests: Iterable[KeyRequest], ticket: Ticket) -> None:
        with self._lock:
            if not self.was_cleared_since(ticket):
                self._queue_reloads(requests)

    def was_cleared_since(self, ticket: Ticket) -> bool:
        return ticket.clears != self._clears

    def _key_to_keep(self, request: KeyRequest, new: BranchKey, encoded_use: str | None) -> BranchKey:
        """Prefers a random branch key that is still current, because each further one costs every reader a fetch."""
        if isinstance(new, WrappedKey) and request in self:
            key, use = self._slots[request]
            if use.json == encoded_use and new.has_version_of(key):
                return key
        return new

    def _intern(self, item: v1.CachedUse, encoded: str, asked: float, age_s: int) -> WatchedUse:
        if known := self._uses.get(encoded):
            if not known.has_expired(now()):
                return known
            self._end_use(known)

        group = next((group for group in reversed(self._groups) if group.has_room(item)), None)
        if group is None:
            group = WatchGroup()
            self._start_watcher(self, group)
            self._groups.append(group)

        use = WatchedUse(item, encoded, group, asked, Confirmation(asked), age_s)
        group.add(use)
        self._uses[encoded] = use
        return use

    def _fill_slot(self, request: KeyRequest, key: BranchKey, use: WatchedUse) -> None:
        if request in self._slots:
            self._remove_slot(request, keep=use)

        self._slots[request] = (key, use)
        self._entries.setdefault(key, []).append(request)
        use.requests.add(request)

    def _remove_slot(self, request: KeyRequest, keep: WatchedUse | None = None) -> None:
        """Also removes the branch key and the use if nothing else needs them."""
        key, use = self._slots.pop(request)

        self._entries[key].remove(request)
        if not self._entries[key]:
            del self._entries[key]

        use.requests.remove(request)
        if not use.requests and use is not keep:
            del self._uses[use.json]
            use.group.remove(use)

    def _end_use(self, use: WatchedUse, *, reload: bool = False) -> None:
        requests = list(use.requests)
        for request in requests:
            self._remove_slot(request)

        if reload:
            # Reloading the keys of old messages would make their versions look used forever.
            self._queue_reloads(request for request in requests if request.purpose != UNWRAP)

    def _queue_reloads(self, requests: Iterable[KeyRequest]) -> None:
        self._reloads.update(requests)

        if self._reloads and not self._has_reloader:
            # If no thread can start, the keys are fetched on demand. The withdrawal must go on in any case.
            with contextlib.suppress(RuntimeError):
                self._start_reloader(self)
                self._has_reloader = True
