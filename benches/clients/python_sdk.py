"""The client's CPU time in the Python SDK, compared with hvac, or with the library that does the work."""

import hmac
import io
import os
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import requests
import transit
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from servers import ITEMS, KEYS, SIZES, Row, Servers, Side, Work

import conclave

CHUNK_BYTES = 64 << 10
KEY = os.urandom(32)


def rows(servers: Servers) -> Iterator[Row]:
    client, baselines = conclave.Client(), transit.calls(servers.bao)
    for name, work in _remote(client):
        yield name, Side(work), Side(baselines[name])

    for name, work, baseline in [*_local(client), *_streams(client)]:
        yield name, Side(work), Side(baseline)

    # OpenBao lists only names, so the baseline parses the same page.
    post = partial(requests.Session().post, headers={"authorization": f"Bearer {servers.node.token}"})
    page = partial(post, f"{servers.node.url}/conclave.v1.Keys/ListKeys", json={"limit": KEYS}, verify=servers.node.ca)
    yield "list keys", Side(partial(client.keys.list_keys, limit=KEYS)), Side(lambda: page().json()["keys"])

    os.environ.update(PYTHONPATH=str(Path(conclave.__file__).parents[1]), PYTHONPYCACHEPREFIX=str(servers.folder))
    start = partial(servers.run, sys.executable, "-c")
    yield "start and import", Side(partial(start, "import conclave")), Side(partial(start, "import hvac"))


def _remote(client: conclave.Client) -> Iterator[tuple[str, Work]]:
    client.keys.create_key(alias="native")
    client.keys.create_key(alias="mac", algorithm="hmac-sha256")
    for size, data in SIZES.items():
        yield f"encrypt {size}", partial(client.encrypt, "native", data)
        yield f"decrypt {size}", partial(client.decrypt, client.encrypt("native", data))
        yield f"rewrap {size}", partial(client.rewrap, client.encrypt("native", data))
        yield f"MAC {size}", partial(client.crypto.mac, key="mac", message=data)
        yield f"sign p256 {size}", partial(client.sign, "p256", data)
        yield f"verify p256 {size}", partial(client.verify, "p256", data, client.sign("p256", data).signature)

    def batch() -> None:
        items = [conclave.v1.EncryptRequest(key="native", plaintext=item) for item in ITEMS]
        assert client.crypto.batch_encrypt(items=items).results[-1].done

    yield "batch", batch
    yield "data key", partial(client.generate_data_key, "native")
    yield "get key", partial(client.keys.get_key, key="native")


def _local(client: conclave.Client) -> Iterator[tuple[str, Work, Work]]:
    client.keys.create_key(alias="cached")
    client.keys.set_cache_age(key="cached", max_cache_age_s=3_600)
    client.keys.set_message_format(key="cached", message_format=2)
    local, cipher = client.local("cached"), AESGCM(KEY)

    def seal(data: bytes) -> tuple[bytes, bytes, None]:
        nonce = os.urandom(12)
        return nonce, cipher.encrypt(nonce, data, None), None

    for size, data in SIZES.items():
        yield f"local encrypt {size}", partial(local.encrypt, data), partial(seal, data)
        yield f"local decrypt {size}", partial(local.decrypt, local.encrypt(data)), partial(cipher.decrypt, *seal(data))
        yield f"index {size}", partial(local.index, "email", data), partial(hmac.digest, KEY, data, "sha256")


def _streams(client: conclave.Client) -> Iterator[tuple[str, Work, Work]]:
    plain, encrypted = os.urandom(40 << 20), io.BytesIO()
    client.encrypt_stream("native", io.BytesIO(plain), encrypted)

    # AES-GCM costs the same in both directions.
    def in_chunks() -> None:
        source, target, cipher = io.BytesIO(plain), io.BytesIO(), AESGCM(KEY)
        while chunk := source.read(CHUNK_BYTES):
            target.write(cipher.encrypt(os.urandom(12), chunk, None))

    yield "encrypt stream 40 MiB", lambda: client.encrypt_stream("native", io.BytesIO(plain), io.BytesIO()), in_chunks
    stream = encrypted.getvalue()
    yield "decrypt stream 40 MiB", lambda: client.decrypt_stream(io.BytesIO(stream), io.BytesIO()), in_chunks
