"""The branch keys of a client, and until when each may be used."""

import functools
import os
import threading
import time
import weakref
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from . import v1
from ._local_message import BranchKey

MAX_KEYS = 10_000
# All uses must fit into one `WatchKeys` request.
MAX_USES, MAX_ASSOCIATED_BYTES = 1_000, 256 * 1_024
# After this time a branch key is fetched again, so that the audit log and the usage counts show it every day.
LIFETIME_S = 24 * 3_600

# A clock that runs while the machine is suspended. `time.monotonic` does so only on Windows.
_CLOCK = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
now: Callable[[], float] = time.monotonic if _CLOCK is None else functools.partial(time.clock_gettime, _CLOCK)


class KeyName(NamedTuple):
    key: str
    context: bytes
    associated_data: bytes
    wrapped: bytes
    """Empty for the key of new messages, which needs another permission than decrypting does."""


@dataclass(eq=False)
class WatchedUse:
    """A use that the cluster confirms or withdraws, for all branch keys that share it."""

    item: v1.CachedUse
    created: float
    expires: float
    used: float


@dataclass(repr=False)
class Entry:
    key: BranchKey
    watched: WatchedUse
    used: float


class KeyCache:
    def __init__(self) -> None:
        self._reset()

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._keys: dict[KeyName, Entry] = {}
        self._uses: list[WatchedUse] = []
        self._credentials: object = None
        self._fetches: weakref.WeakValueDictionary[KeyName, threading.Lock] = weakref.WeakValueDictionary()
        self._has_watcher = self._is_stream_outdated = False
        self._process = os.getpid()

    def _reset_in_child(self) -> None:
        """A forked child has no watcher, and may have inherited a held lock."""
        if self._process != os.getpid():
            self._reset()

    def get(self, name: KeyName, credentials: object) -> BranchKey | None:
        self._reset_in_child()
        entry, moment = self._keys.get(name), now()
        if not entry or moment >= entry.watched.expires or credentials != self._credentials:
            return None
        entry.used = entry.watched.used = moment
        return entry.key

    def fetch_lock(self, name: KeyName) -> "threading.Lock":
        """Returns the lock with which concurrent misses of one name make one call."""
        with self._lock:
            return self._fetches.setdefault(name, threading.Lock())

    def insert(self, name: KeyName, entry: Entry, credentials: object, watch: Callable[[], None]) -> None:
        with self._lock:
            if not self._has_watcher:
                threading.Thread(target=watch, name="conclave-watch", daemon=True).start()
                self._has_watcher = True
            if credentials != self._credentials:
                self._keys, self._uses, self._credentials = {}, [], credentials
            self._remove_expired()
            known = next((it for it in self._uses if it.item == entry.watched.item), None)
            entry.watched = known or self._add_use(entry.watched)
            if len(self._keys) >= MAX_KEYS:
                del self._keys[min(self._keys.items(), key=lambda it: it[1].used)[0]]
            self._keys[name] = entry

    def clear(self) -> None:
        self._reset_in_child()
        with self._lock:
            self._keys, self._uses, self._is_stream_outdated = {}, [], True

    def uses_to_watch(self) -> list[WatchedUse]:
        """Returns what the next stream must watch. If that is nothing, the watcher must end."""
        with self._lock:
            self._remove_expired()
            self._has_watcher, self._is_stream_outdated = bool(self._uses), False
            return list(self._uses)

    def confirm(self, uses: Sequence[WatchedUse], checked: float, ages: Sequence[int]) -> bool:
        """Applies a check that began at `checked`. A use without an age is withdrawn. Returns whether to reopen."""
        with self._lock:
            for place, watched in enumerate(uses):
                age = ages[place] if place < len(ages) and checked < watched.created + LIFETIME_S else 0
                watched.expires = checked + age if age else 0
            self._remove_expired()
            return self._is_stream_outdated

    def _add_use(self, new: WatchedUse) -> WatchedUse:
        room = MAX_ASSOCIATED_BYTES - len(new.item.associated_data)
        while len(self._uses) >= MAX_USES or sum(len(it.item.associated_data) for it in self._uses) > room:
            min(self._uses, key=lambda it: it.used).expires = 0
            self._remove_expired()
        self._uses.append(new)
        self._is_stream_outdated = True
        return new

    def _remove_expired(self) -> None:
        before, moment = len(self._uses), now()
        self._uses = [it for it in self._uses if moment < it.expires]
        if len(self._uses) < before:
            self._keys = {name: it for name, it in self._keys.items() if moment < it.watched.expires}
