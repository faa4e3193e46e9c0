"""Fetches branch keys into a cache."""

from collections.abc import Sequence

from .. import errors, services, v1
from .._calls import EARLY_ERRORS, NODE_ERRORS, Caller
from .._error import ConclaveError
from .._platform import now
from . import batches
from .branch_keys import BranchKey, DerivedKeys, WrappedKey
from .cache import Grant, KeyCache
from .uses import DERIVE, ENCRYPT, UNWRAP, KeyRequest

Fetched = BranchKey | ConclaveError | None
"""`None` means that the caller must use message keys."""


def fetch(caller: Caller, cache: KeyCache, requests: Sequence[KeyRequest]) -> dict[KeyRequest, Fetched]:
    """Asks a node, whatever the cache holds. Raises an error only if a whole call fails."""
    crypto = services.Crypto(caller)
    fetched: dict[KeyRequest, Fetched] = {}
    ticket = cache.ticket()

    def call(items: list[v1.BranchKeyRequest]) -> list[v1.BranchKeyResult]:
        nonlocal ticket
        # Each call has its own time, but none may refill a cache that was cleared in between.
        ticket = cache.ticket()._replace(clears=ticket.clears)
        try:
            return crypto.get_branch_keys(items=items).results
        except errors.NotFoundError as error:
            if not is_unknown_call(error):
                raise
        return [_released_result(crypto, item) for item in items]

    items = [v1.BranchKeyRequest(**request._asdict()) for request in requests]
    for result, request in zip(batches.send(items, call), requests, strict=True):
        if grant := _grant(request, result):
            fetched[request] = cache.insert(request, grant, ticket)
            cache.without_branch_keys.discard(request._replace(wrapped_key=b""))
        elif result.use_message_keys:
            fetched[request] = None
            cache.without_branch_keys.setdefault(request._replace(wrapped_key=b""), None)
        else:
            fetched[request] = batches.error_of(result.refused)
    return fetched


def is_unknown_call(error: errors.NotFoundError) -> bool:
    """Returns whether a node of an earlier release lacks the call."""
    return bool(error.args[0] == "unknown path")


def needs_upgrade() -> errors.FeatureLevelError:
    return errors.FeatureLevelError("the node supports neither format 2 nor indexes", {"next": "upgrade all nodes"})


def fetch_released(crypto: services.Crypto, item: v1.BranchKeyRequest) -> v1.WrappedBranchKey:
    """Gets a branch key with the calls of release 0.2.0. Its age is 0 if it must not be cached."""
    if item.purpose == DERIVE:
        raise needs_upgrade()

    encrypts = item.purpose == ENCRYPT
    if encrypts:
        answer = crypto.generate_branch_key(key=item.key, context=item.context, associated_data=item.associated_data)
    else:
        answer = crypto.decrypt_branch_key(
            key=item.key, context=item.context, associated_data=item.associated_data, ciphertext=item.wrapped_key
        )

    use = v1.CachedUse(
        key=item.key,
        key_id=answer.key_id,
        version=answer.version,
        associated_data=item.associated_data,
        encrypts=encrypts,
        seal_generation=answer.seal_generation,
    )
    return v1.WrappedBranchKey(
        plaintext=answer.plaintext,
        wrapped_key=answer.wrapped,
        max_cache_age_s=answer.max_cache_age_s,
        encrypt_use=use if encrypts else None,
        decrypt_use=None if encrypts else use,
    )


def _released_result(crypto: services.Crypto, item: v1.BranchKeyRequest) -> v1.BranchKeyResult:
    try:
        return v1.BranchKeyResult(wrapped=fetch_released(crypto, item))
    except (*NODE_ERRORS, *EARLY_ERRORS):
        raise
    except ConclaveError as error:
        advice = error.details.get("next", "")
        refusal = v1.ItemRefusal(reason=error.reason, message=error.args[0], next=advice, metadata=error.details)
        return v1.BranchKeyResult(refused=refusal)


def _grant(request: KeyRequest, result: v1.BranchKeyResult) -> Grant | None:
    tenant = (request.key, request.context, request.associated_data)

    if (derived := result.derived) and derived.cached_use:
        purposes = [DERIVE, ENCRYPT] if derived.message_format == 2 else [DERIVE]
        uses = {KeyRequest(*tenant, purpose): derived.cached_use for purpose in purposes}
        return Grant(DerivedKeys(derived, now()), uses, derived.max_cache_age_s)

    if wrapped := result.wrapped:
        wrapped_key = request.wrapped_key or wrapped.wrapped_key
        offered = {
            KeyRequest(*tenant, ENCRYPT): wrapped.encrypt_use,
            KeyRequest(*tenant, UNWRAP, wrapped_key): wrapped.decrypt_use,
        }
        uses = {served: use for served, use in offered.items() if use}
        return Grant(WrappedKey(wrapped.plaintext, wrapped_key), uses, wrapped.max_cache_age_s)

    return None
