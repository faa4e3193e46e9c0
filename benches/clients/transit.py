"""The calls of hvac, which are the baseline of most rows."""

import itertools
from collections.abc import Iterator
from functools import partial

from servers import ITEMS, SIZES, Server, Work, b64

_numbers = itertools.count()


def calls(server: Server) -> dict[str, Work]:
    """Those that add keys come last, so that the lists have the same length on both sides."""
    return dict(_calls(server))


def _calls(server: Server) -> Iterator[tuple[str, Work]]:
    transit = server.transit()

    def encrypt(data: bytes) -> str:
        return str(transit.encrypt_data("data", b64(data))["data"]["ciphertext"])

    def sign(key: str, data: bytes) -> str:
        return str(transit.sign_data(key, b64(data))["data"]["signature"])

    def verify(key: str, data: bytes, signature: str) -> None:
        assert transit.verify_signed_data(key, b64(data), signature=signature)["data"]["valid"]

    for size, data in SIZES.items():
        yield f"encrypt {size}", partial(encrypt, data)
        yield f"decrypt {size}", partial(transit.decrypt_data, "data", encrypt(data))
        yield f"rewrap {size}", partial(transit.rewrap_data, "data", encrypt(data))
        yield f"MAC {size}", partial(transit.generate_hmac, "data", b64(data))
        for key in ("ed25519", "p256", "rsa"):
            yield f"sign {key} {size}", partial(sign, key, data)
            yield f"verify {key} {size}", partial(verify, key, data, sign(key, data))

    yield "batch", lambda: transit.encrypt_data("data", batch_input=[{"plaintext": b64(item)} for item in ITEMS])
    yield "data key", partial(transit.generate_data_key, "data", "plaintext")
    yield "random", partial(transit.generate_random_bytes, 32)
    yield "get key", partial(transit.read_key, "data")
    yield "list keys", transit.list_keys
    yield "create key", lambda: transit.create_key(f"new-{next(_numbers)}")
