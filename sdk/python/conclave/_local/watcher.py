"""Keeps a `WatchKeys` stream open while a group has uses."""

import contextlib
import time

from .. import errors
from .._platform import now
from .cache import KeyCache
from .link import INCONCLUSIVE_ERRORS, SILENCE_S, Link
from .uses import Confirmation, WatchedUse, WatchGroup

# After each round over all nodes that fails, a stream gets one more `SILENCE_S` to open, up to this many.
MAX_PATIENCE = 2
REOPEN_PAUSE_S = 0.05
ROUND_PAUSE_S = 0.25
# For this long after their last check, uses outlast a limit. A withdrawal then still takes less than two seconds.
LIMIT_GRACE_S = 1.0


class Watcher:
    def __init__(self, link: Link, cache: KeyCache, group: WatchGroup) -> None:
        self._link = link
        self._cache = cache
        self._group = group
        self._failures: list[Exception] = []
        self._patience = 1
        self._checked = now()

    def run(self) -> None:
        with contextlib.closing(self._link):
            while self._link.has_client() and (uses := self._cache.uses_to_watch(self._group)):
                try:
                    self._follow(uses)
                    time.sleep(REOPEN_PAUSE_S)
                except Exception as error:  # noqa: BLE001 (the keys must not outlive the watcher)
                    self._fail(uses, error)

    def _follow(self, uses: list[WatchedUse]) -> None:
        """Applies the checks of a stream until it ends, or until the group or the credentials change."""
        opened = now()
        confirmation = Confirmation(opened)

        with contextlib.closing(self._link.watch(uses, SILENCE_S * self._patience)) as stream:
            for number, check in enumerate(stream):
                self._failures = []
                self._patience = 1
                self._checked = now()

                checked = min(now(), opened + check.checked_after_ms / 1_000)
                if check.unchanged:
                    confirmation.at = checked
                else:
                    # Advancing the previous object would briefly extend the uses that this check withdraws.
                    confirmation = Confirmation(checked)
                    self._cache.confirm(uses, check, confirmation)

                # Waiting for the second check limits how often a client opens streams.
                if (self._group.has_new_use and number > 0) or not self._group.uses or not self._link.is_current():
                    return

    def _fail(self, uses: list[WatchedUse], error: Exception) -> None:
        if self._link.recovers_from(error):
            return

        self._link.move_to_next_node()
        self._failures.append(error)
        if isinstance(error, INCONCLUSIVE_ERRORS) and len(self._failures) < self._link.node_count:
            return

        # A client that reaches the cluster keeps no key that it cannot watch.
        is_limited = any(isinstance(failure, errors.RateLimitedError) for failure in self._failures)
        if not isinstance(error, INCONCLUSIVE_ERRORS):
            self._cache.withdraw(uses)
        elif is_limited and now() >= self._checked + LIMIT_GRACE_S:
            self._cache.backoff.note_failure(now())
            self._cache.withdraw(uses, reload=True)
            self._checked = now()

        # Behind one address, a round is one node, and a pause would delay the withdrawals of the next.
        is_first_outage = self._patience == 1 and isinstance(error, INCONCLUSIVE_ERRORS) and not is_limited
        time.sleep(REOPEN_PAUSE_S if is_first_outage else ROUND_PAUSE_S)
        self._failures = []
        self._patience = min(self._patience + 1, MAX_PATIENCE)
