"""Finds out which of a cipher's keys a ciphertext belongs to."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TypeVar

from .._error import ConclaveError
from ..errors import CiphertextWrongKeyError, InvalidArgumentError, NotFoundError

Item = TypeVar("Item")
Result = TypeVar("Result")


class KeyNames:
    """The aliases or IDs of a cipher's key and of its previous keys. Only a node can resolve an alias."""

    def __init__(self, key: str, previous_keys: Iterable[str]) -> None:
        previous = [previous_keys] if isinstance(previous_keys, str) else list(previous_keys)
        if not all(name and isinstance(name, str) for name in previous):
            advice = "pass each key's ID or alias"
            raise InvalidArgumentError("a name in previous_keys is empty or not a string", {"next": advice})

        self.current = key
        self.all = list(dict.fromkeys([key, *previous]))
        self.in_lookup_order = list(dict.fromkeys([*previous, key]))
        self._by_key_id: dict[str, str] = {}

    def try_one(self, key_id: str, attempt: Callable[[str], Result]) -> Result:
        """Calls `attempt` with each name until one is not refused as the wrong key."""

        def attempt_first(named: list[tuple[str, None]]) -> list[Result | ConclaveError]:
            try:
                return [attempt(named[0][0])]
            except (CiphertextWrongKeyError, NotFoundError) as error:
                return [error]

        result = self.try_many({None: key_id}, attempt_first)[None]
        if isinstance(result, ConclaveError):
            raise result
        return result

    def try_many(
        self,
        key_ids: Mapping[Item, str],
        attempt: Callable[[list[tuple[str, Item]]], Sequence[Result | ConclaveError]],
    ) -> dict[Item, Result | ConclaveError]:
        """Like `try_one`, with one batch for each round. A result of `None` also moves on to the next name."""
        results: dict[Item, Result | ConclaveError] = {}
        pending = {item: self._candidates(key_id) for item, key_id in key_ids.items()}

        while named := [(names.pop(0), item) for item, names in pending.items() if names]:
            for (name, item), result in zip(named, attempt(named), strict=True):
                if isinstance(result, CiphertextWrongKeyError):
                    result.details["next"] = _wrong_key_advice(key_ids[item])
                if result is None or isinstance(result, CiphertextWrongKeyError | NotFoundError):
                    results.setdefault(item, result)
                    continue

                results[item] = result
                del pending[item]
                if not isinstance(result, ConclaveError):
                    self._by_key_id[key_ids[item]] = name
        return results

    def _candidates(self, key_id: str) -> list[str]:
        """Puts the likeliest name first. A cipher without a key name reads the ciphertexts of any key."""
        likeliest = self._by_key_id.get(key_id, key_id)
        return sorted((name or key_id for name in self.all), key=lambda name: name != likeliest)


def _wrong_key_advice(key_id: str) -> str:
    return f'if the alias has moved away from the key of this ciphertext, pass previous_keys=["{key_id}"] to local()'
