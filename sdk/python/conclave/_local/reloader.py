"""Fetches outdated branch keys again, so that their tenants stay loaded for an outage."""

import contextlib
import time

from .._platform import now
from .cache import KeyCache, Ticket
from .fetch import fetch
from .link import INCONCLUSIVE_ERRORS, Link
from .uses import DERIVE, ENCRYPT, KeyRequest


def reload(link: Link, cache: KeyCache) -> None:
    """Runs until nothing is left to fetch, by the rule that `WatchKeysAnswer.outdated` states."""
    with contextlib.closing(link):
        while link.has_client():
            if pause_s := cache.backoff.remaining_s(now()):
                time.sleep(pause_s)
                continue

            requests, ticket = cache.take_reloads()
            if not requests:
                return

            if failed := _run_round(link, cache, requests, ticket):
                cache.backoff.note_failure(now())
                cache.retry_reloads(failed, ticket)


def _run_round(link: Link, cache: KeyCache, requests: set[KeyRequest], ticket: Ticket) -> set[KeyRequest]:
    """Returns the requests to try again."""
    failed: set[KeyRequest] = set()
    try:
        # Derived keys come first, because they usually encrypt too.
        for purpose in (DERIVE, ENCRYPT):
            missing = [request for request in requests if request.purpose == purpose and request not in cache]
            if not cache.was_cleared_since(ticket):
                results = fetch(link.caller(), cache, missing)
                failed.update(request for request, result in results.items() if _is_transient(link, result))
    except Exception as error:  # noqa: BLE001 (later reloads depend on this thread)
        if _is_transient(link, error):
            return requests
    return failed


def _is_transient(link: Link, result: object) -> bool:
    return isinstance(result, INCONCLUSIVE_ERRORS) or (isinstance(result, Exception) and link.recovers_from(result))
