"""Keeps a `WatchKeys` stream open while a cache holds keys."""

import contextlib
import json
import time
import weakref
from collections.abc import Generator
from typing import Any

from . import _codec, errors, v1
from ._calls import NODE_ERRORS, Caller, request_headers
from ._key_cache import KeyCache, WatchedUse, now

# A node that has missed two checks is given up.
SILENCE_S = 1.1
# After each round over all nodes that fails, a stream gets one more `SILENCE_S` to open, up to this many.
MAX_PATIENCE = 2
REOPEN_PAUSE_S, ROUND_PAUSE_S = 0.05, 0.25


class Watcher:
    def __init__(self, caller: Caller, cache: KeyCache) -> None:
        # The thread must not keep the client alive.
        self._cluster, self._nodes = weakref.ref(caller.cluster), caller.cluster.nodes
        self._cache, self._headers, self._place = cache, caller.headers, caller.cluster.preferred
        self._failures: list[Exception] = []
        self._patience = 1

    def run(self) -> None:
        while self._cluster() and (uses := self._cache.uses_to_watch()):
            try:
                self._follow(uses)
                time.sleep(REOPEN_PAUSE_S)
            except Exception as error:  # noqa: BLE001 (the keys must not outlive the watcher)
                self._fail(uses, error)

    def _open(self, uses: list[WatchedUse]) -> Generator[dict[str, Any], None, None]:
        body = json.dumps(_codec.encode(v1.WatchKeysRequest(items=[it.item for it in uses]))).encode()
        headers = request_headers(getattr(self._cluster(), "token", None)) | self._headers
        return self._nodes[self._place].stream("Watch/WatchKeys", body, headers, SILENCE_S * self._patience, SILENCE_S)

    def _follow(self, uses: list[WatchedUse]) -> None:
        """Applies the checks of a stream until it ends, or until it lacks a new use."""
        opened = now()
        with contextlib.closing(self._open(uses)) as stream:
            for number, message in enumerate(stream):
                self._failures, self._patience = [], 1
                check = _codec.decode(v1.WatchKeysAnswer, message)
                checked = min(now(), opened + check.checked_after_ms / 1_000)
                # Waiting for the second check limits how often a client opens streams.
                if (self._cache.confirm(uses, checked, check.max_cache_age_s) and number > 0) or not self._cluster():
                    return

    def _fail(self, uses: list[WatchedUse], error: Exception) -> None:
        self._place = (self._place + 1) % len(self._nodes)
        self._failures.append(error)
        if isinstance(error, (*NODE_ERRORS, errors.RateLimitedError)) and len(self._failures) < len(self._nodes):
            return
        # A client that reaches the cluster keeps no key that it cannot watch.
        if not all(isinstance(it, NODE_ERRORS) for it in self._failures):
            self._cache.confirm(uses, 0, [])
        self._failures, self._patience = [], min(self._patience + 1, MAX_PATIENCE)
        time.sleep(ROUND_PAUSE_S)
