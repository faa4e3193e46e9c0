"""Stand-ins for a client and a local cipher in a driver. Keyword arguments become fields of the request."""

import itertools
from types import SimpleNamespace

from schema import method_descriptor

from conclave import _codec, v1

_client_numbers = itertools.count()


class Client:
    def __init__(self, sdk, driver, options):
        self.sdk = sdk
        self.process = driver.process
        self._driver = driver
        self._number = next(_client_numbers)
        self.request("connect", **options)
        self._is_open = True

    def __repr__(self):
        return f"<{self.sdk.name} client>"

    def request(self, op, **fields):
        return self._driver.request(op=op, client=self._number, **fields)

    def close(self):
        if self._is_open and self.process.poll() is None:
            self._is_open = False
            self.request("close")

    def call(self, method, /, approval_reason=None, **fields):
        """Makes a call such as `Keys/RotateKey` with these request fields, and returns a `conclave.v1` message."""
        descriptor = method_descriptor(method)
        request = _codec.encode(getattr(v1, descriptor.input_type.name)(**fields))
        response = self.request("call", method=method, request=request, approval_reason=approval_reason)
        return _codec.decode(getattr(v1, descriptor.output_type.name), response)

    def local(self, key, context=b"", **options):
        return LocalCipher(self, options | {"key": key, "context": context})

    def encrypt(self, key, plaintext, aad=b"", **options):
        return self.request("encrypt", key=key, data=plaintext, aad=aad, **options)

    def decrypt(self, ciphertext, aad=b"", **options):
        return self.request("decrypt", data=ciphertext, aad=aad, **options)

    def rewrap(self, ciphertext, aad=b"", **options):
        return self.request("rewrap", data=ciphertext, aad=aad, **options)

    def encrypt_stream(self, key, data, aad=b"", **options):
        return self.request("encrypt_stream", key=key, data=data, aad=aad, **options)

    def decrypt_stream(self, data, aad=b"", **options):
        return self.request("decrypt_stream", data=data, aad=aad, **options)

    def sign(self, key, message, **options):
        return self.request("sign", key=key, data=message, **options)

    def verify(self, key, message, signature, **options):
        return self.request("verify", key=key, data=message, signature=signature, **options)

    def decapsulate(self, key, ciphertext, version):
        return self.request("decapsulate", key=key, data=ciphertext, version=version)

    def derive_shared_secret(self, key, peer_public_key, version):
        return self.request("derive_shared_secret", key=key, data=peer_public_key, version=version)

    def inspect(self, ciphertext):
        return SimpleNamespace(**self.request("inspect", data=ciphertext))

    def cache_stats(self):
        return SimpleNamespace(**self.request("cache_stats"))

    def log_indexes(self):
        return SimpleNamespace(**self.request("log_indexes"))

    def renew_token_file(self, **options):
        return _codec.decode(v1.Token, self.request("renew_token_file", **options))


class LocalCipher:
    """A record is `(ciphertext, aad, record_id)`, a shorter tuple, or the ciphertext alone."""

    def __init__(self, client, settings):
        self.client = client
        self.key = settings["key"]
        self._settings = settings

    def __repr__(self):
        return f"<{self.client.sdk.name} cipher of {self.key}>"

    def encrypt(self, plaintext, aad=b"", record_id=b"", **options):
        return self._request("encrypt", data=plaintext, aad=aad, record_id=record_id, **options)

    def decrypt(self, message, aad=b"", record_id=b"", **options):
        return self._request("decrypt", data=message, aad=aad, record_id=record_id, **options)

    def load(self, tenants, **options):
        return self._request("load", tenants=list(tenants), **options)

    def index(self, column, value, aad=b"", **options):
        return self._request("index", column=column, data=value, aad=aad, **options)

    def lookup(self, column, value, aad=b"", **options):
        return self._request("lookup", column=column, data=value, aad=aad, **options)

    def decrypt_many(self, records, **options):
        return self._request("decrypt_many", records=_records(records), **options)

    def rewrap(self, records, **options):
        return self._request("rewrap", records=_records(records), **options)

    def reencrypt(self, records, column=None, **options):
        rows = self._request("reencrypt", records=_records(records), column=column, **options)
        return [SimpleNamespace(**row) for row in rows]

    def _request(self, op, **fields):
        return self.client.request(f"local.{op}", **self._settings | fields)


def _records(records):
    def fields(data, aad=b"", record_id=b""):
        return {"data": data, "aad": aad, "record_id": record_id}

    return [fields(record) if isinstance(record, bytes) else fields(*record) for record in records]
