"""Compares the Python SDK's local operations for many tenants with those for one.

Run it in the environment of `conclave dev`. Both sides visit as many rows of 1 KiB, in another order than they were
loaded in, so that only the cache differs.
"""

import argparse
import itertools
import time
import uuid
from collections.abc import Callable

import conclave

ROUNDS = 15
PLAINTEXT = bytes(1_024)
OPERATIONS: dict[str, Callable[[conclave.LocalCipher, bytes, bytes], bytes]] = {
    "encrypt": lambda local, tenant, _: local.encrypt(PLAINTEXT, tenant),
    "decrypt": lambda local, tenant, message: local.decrypt(message, tenant),
    "index": lambda local, tenant, _: local.index("email", b"ada@example.org", tenant),
}


class Side:
    """A client with loaded tenants, and a tenant and a message for each row."""

    def __init__(self, client: conclave.Client, key: str, tenants: int, rows: int) -> None:
        self._client = client
        self._local = client.local(key)
        names = [f'{{"tenant":"{uuid.uuid4()}"}}' for _ in range(tenants)]
        self._local.load(name.encode() for name in names)

        # The names are random, so sorting shuffles them.
        shuffled = map(str.encode, itertools.islice(itertools.cycle(sorted(names)), rows))
        self._rows = [(tenant, self._local.encrypt(PLAINTEXT, tenant)) for tenant in shuffled]

    def microseconds(self, operation: str) -> float:
        work = OPERATIONS[operation]
        misses = self._client.cache_stats().misses
        began = time.process_time()
        for tenant, message in self._rows:
            work(self._local, tenant, message)
        elapsed = time.process_time() - began

        if self._client.cache_stats().misses > misses:
            raise SystemExit("a loaded tenant has missed the cache")
        return 1e6 * elapsed / len(self._rows)


def compare(message_format: int, operations: list[str], tenants: int) -> None:
    with conclave.Client() as first, conclave.Client() as second:
        key = first.keys.create_key().key_id
        first.keys.set_cache_age(key=key, max_cache_age_s=300)
        first.keys.set_message_format(key=key, message_format=message_format)
        one = Side(first, key, 1, tenants)
        many = Side(second, key, tenants, tenants)

        for operation in operations:
            rounds = [(one.microseconds(operation), many.microseconds(operation)) for _ in range(ROUNDS)]
            one_us, many_us = sorted(rounds, key=lambda costs: costs[1] / costs[0])[ROUNDS // 2]
            costs = f"1 tenant {one_us:.2f} us, {tenants} tenants {many_us:.2f} us"
            print(f"format {message_format}, {operation}: {costs}, ratio {many_us / one_us:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tenants", nargs="?", type=int, default=10_000)
    tenants = parser.parse_args().tenants

    compare(1, ["encrypt", "decrypt"], tenants)
    compare(2, list(OPERATIONS), tenants)


if __name__ == "__main__":
    main()
