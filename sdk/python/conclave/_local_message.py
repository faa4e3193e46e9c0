"""The message format of local encryption. This follows `conclave_formats::ciphertext::local`."""

import os

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .errors import CiphertextInvalidError, TooLargeError

MAGIC = b"CNCB"
PREFIX = MAGIC + b"\1"
KEY_BYTES, WRAPPED_BYTES, SALT_BYTES, NONCE_BYTES, TAG_BYTES = 32, 86, 32, 12, 16
SALT_AT = len(PREFIX) + WRAPPED_BYTES
BODY_AT = SALT_AT + SALT_BYTES
MAX_PLAINTEXT_BYTES = 16 << 20


class BranchKey:
    def __init__(self, plaintext: bytes, wrapped: bytes) -> None:
        if (len(plaintext), len(wrapped)) != (KEY_BYTES, WRAPPED_BYTES):
            raise _invalid("the branch key has the wrong length")
        self._root = blake3(plaintext, derive_key_context="conclave local message v1: keys").digest()
        self._header = PREFIX + wrapped

    def encrypt(self, plaintext: bytes, record_id: bytes) -> bytes:
        plaintext, record_id = checked_bytes("plaintext", plaintext), checked_bytes("record_id", record_id)
        if len(plaintext) > MAX_PLAINTEXT_BYTES:
            problem = f"the plaintext is {len(plaintext)} bytes long; the limit is {MAX_PLAINTEXT_BYTES}"
            raise TooLargeError(problem, {"next": "use encrypt_stream or encrypt_file"})
        # A generator in this process would repeat its output in a fork or in a cloned virtual machine.
        salt = os.urandom(SALT_BYTES)
        return self._header + salt + self._cipher(salt).encrypt(salt[:NONCE_BYTES], plaintext, record_id)

    def decrypt(self, message: bytes, record_id: bytes) -> bytes:
        salt, record_id = bytes(message[SALT_AT:BODY_AT]), checked_bytes("record_id", record_id)
        try:
            return self._cipher(salt).decrypt(salt[:NONCE_BYTES], message[BODY_AT:], record_id)
        except InvalidTag:
            raise _invalid("the message or its record ID failed authentication") from None

    def _cipher(self, salt: bytes) -> AESGCM:
        return AESGCM(blake3(salt, key=self._root).digest())


def wrapped_key(message: bytes) -> bytes:
    """Checks the form of a message, and returns its wrapped branch key."""
    message = checked_bytes("message", message)
    if not message.startswith(MAGIC):
        raise _invalid("this is not a locally encrypted message, which begins with `CNCB`")
    if not 0 <= len(message) - BODY_AT - TAG_BYTES <= MAX_PLAINTEXT_BYTES:
        raise _invalid("the message is truncated or too long")
    if not message.startswith(PREFIX):
        raise _invalid("the message is damaged, or needs a newer release of this package")
    return message[len(PREFIX) : SALT_AT]


def checked_bytes(name: str, value: object) -> bytes:
    """Also accepts the buffers that database drivers return."""
    if isinstance(value, bytes):
        return value
    if isinstance(value, bytearray | memoryview):
        return bytes(value)
    raise TypeError(f"{name} must be bytes, not {type(value).__name__}")


def _invalid(problem: str) -> CiphertextInvalidError:
    advice = "pass the whole message unchanged, with the record ID that was used to encrypt it"
    return CiphertextInvalidError(problem, {"next": advice})
