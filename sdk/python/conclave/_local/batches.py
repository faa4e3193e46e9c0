"""Sends any number of items through a batch call."""

from collections.abc import Callable, Iterator, Sequence
from typing import Protocol, TypeVar

from .. import errors, v1
from .._calls import MAX_REQUEST_BYTES
from .._error import ConclaveError
from .._node import BY_REASON

MAX_ITEMS = 1_000
# Base64 adds a third to the values, and the field names of all items take less than the remainder.
MAX_VALUE_BYTES = MAX_REQUEST_BYTES // 2


class ItemResult(Protocol):
    @property
    def refused(self) -> v1.ItemRefusal | None: ...


Item = TypeVar("Item", v1.BranchKeyRequest, v1.DecryptRequest, v1.RewrapRequest)
Result = TypeVar("Result", bound=ItemResult)


def send(items: Sequence[Item], call: Callable[[list[Item]], list[Result]]) -> Iterator[Result]:
    """Yields the results in order, after each call. Items that a node leaves out are sent again."""
    done = 0
    while done < len(items):
        results = call(_fitting(items[done : done + MAX_ITEMS]))
        if not results:
            raise error_of(None)

        yield from results
        done += len(results)

        # The call has already spent its timeout on waiting for the limit.
        for result in results:
            if result.refused and result.refused.reason == errors.RateLimitedError.reason:
                raise error_of(result.refused)


def error_of(refusal: v1.ItemRefusal | None) -> ConclaveError:
    """Returns the error that a single call would have raised. `None` stands for a result of an unknown kind."""
    if refusal is None:
        return ConclaveError("the node's response has no known result", {"next": "upgrade this package"})

    kind = BY_REASON.get(refusal.reason, ConclaveError)
    error: ConclaveError = kind(refusal.message, refusal.metadata | {"next": refusal.next})
    error.reason = refusal.reason
    return error


def _fitting(items: Sequence[Item]) -> list[Item]:
    """Returns the first items that fit into a request, and at least one."""
    size = 0
    for count, item in enumerate(items):
        ciphertext = item.wrapped_key if isinstance(item, v1.BranchKeyRequest) else item.ciphertext
        size += len(item.key) + len(item.context) + len(item.associated_data) + len(ciphertext)
        if count and size > MAX_VALUE_BYTES:
            return list(items[:count])
    return list(items)
