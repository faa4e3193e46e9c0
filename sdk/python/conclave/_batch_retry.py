"""Sends the items of a batch again that were refused for a rate limit or a replaced credential."""

import time
from collections.abc import Callable
from typing import Any

from ._error import ConclaveError
from .errors import RateLimitedError, TokenExpiredError, UnauthenticatedError

Json = dict[str, Any]

# The calls with one result for each item, in the order of the items.
BATCH_CALLS = ("Crypto/Batch", "Crypto/GetBranchKeys")
# The refusal of an item names no delay. A limit saves up a second's worth of calls, so a shorter pause wastes none.
PAUSE_S = 0.25


def retry_limited_items(items: list[Json], results: list[Json], send: Callable[[Json], Json], deadline: float) -> None:
    """Replaces the refusals in `results` as far as the time allows."""
    limited = [position for position, result in enumerate(results) if _is_limited(result)]
    accepted = len(results) - len(limited)
    while limited and time.monotonic() + 2 * PAUSE_S < deadline:
        time.sleep(PAUSE_S)

        # Refused items only cost work, so send little more than the node has just accepted.
        positions = limited[: 2 * accepted + 1]
        try:
            retried = send({"items": [items[position] for position in positions]})
        except ConclaveError:
            # The items that have succeeded must not be lost to a later error.
            return
        for position, result in zip(positions, retried.get("results", []), strict=False):
            results[position] = result

        before = len(limited)
        limited = [position for position in limited if _is_limited(results[position])]
        accepted = before - len(limited)


def refuses_credentials(results: list[Json]) -> bool:
    """A node authenticates each item, so the batch itself succeeds even with an invalid credential."""
    reasons = (UnauthenticatedError.reason, TokenExpiredError.reason)
    return bool(results) and all(result.get("refused", {}).get("reason") in reasons for result in results)


def _is_limited(result: Json) -> bool:
    return "refused" in result and result["refused"].get("reason") == RateLimitedError.reason
