"""Fetches outdated branch keys again, so that their tenants stay loaded for an outage."""

import contextlib
import time

from .. import errors
from .._calls import NODE_ERRORS
from .cache import KeyCache
from .fetch import fetch
from .link import Link
from .uses import DERIVE, ENCRYPT, UNWRAP

RETRY_PAUSE_S = 1.0


def reload(link: Link, cache: KeyCache) -> None:
    """Runs until nothing is left to fetch. A refused key is given up: its next use gets the error."""
    with contextlib.closing(link):
        while link.has_client():
            requests, ticket = cache.take_reloads()
            if not requests:
                return

            try:
                # Derived keys come first, because they usually encrypt too.
                for purpose in (DERIVE, ENCRYPT, UNWRAP):
                    missing = [request for request in requests if request.purpose == purpose and request not in cache]
                    if not cache.was_cleared_since(ticket):
                        fetch(link.caller(), cache, missing)
            except Exception as error:  # noqa: BLE001 (later reloads depend on this thread)
                if isinstance(error, (*NODE_ERRORS, errors.RateLimitedError)) or link.recovers_from(error):
                    cache.retry_reloads(requests, ticket)
                    time.sleep(RETRY_PAUSE_S)
