"""The stream format of `conclave encrypt`: a header with a wrapped data key, then authenticated chunks."""

import base64
import contextlib
import os
import re
import struct
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCMSIV

from ._settings import StrPath
from .errors import CiphertextInvalidError
from .services import Crypto

MAGIC, ENVELOPE_MAGIC, TEXT_PREFIX = b"CNCS", b"CNCL", b"conclave:v1:"
# Magic, format version, algorithm, chunk size, key ID, nonce prefix, length of the wrapped data key.
HEADER = struct.Struct(">4sBBI16s7sH")
VERSION, AES_256_GCM_SIV = 1, 1
CHUNK_BYTES, CHUNK_LIMITS = 65_536, range(1_024, 1_048_576 + 1)
KEY_BYTES, TAG_BYTES, PREFIX_BYTES = 32, 16, 7
# The text of the longest single ciphertext, with room for line breaks and UTF-16.
MAX_ENVELOPE_TEXT_BYTES = 512 * 1_024


def encrypt(crypto: Crypto, key: str, source: IO[bytes], target: IO[bytes], associated_data: bytes) -> None:
    data_key = crypto.generate_data_key(key=key, bytes=KEY_BYTES, associated_data=associated_data)
    prefix, key_id = os.urandom(PREFIX_BYTES), uuid.UUID(data_key.key_id).bytes
    header = HEADER.pack(MAGIC, VERSION, AES_256_GCM_SIV, CHUNK_BYTES, key_id, prefix, len(data_key.wrapped))
    header += data_key.wrapped
    cipher, bound = AESGCMSIV(data_key.plaintext), _binding(header, associated_data)
    _write(target, header)
    for nonce, chunk in _chunks(source, CHUNK_BYTES, prefix):
        _write(target, cipher.encrypt(nonce, chunk, bound))


def decrypt(crypto: Crypto, key: str, source: IO[bytes], target: IO[bytes], associated_data: bytes) -> None:
    header = _read(source, HEADER.size)
    if not header.startswith(MAGIC):
        # The command line encrypts a small file as a single ciphertext.
        ciphertext = envelope(header + _read(source, MAX_ENVELOPE_TEXT_BYTES))
        _write(target, crypto.decrypt(ciphertext=ciphertext, associated_data=associated_data, key=key).plaintext)
        return
    if len(header) < HEADER.size:
        raise _invalid("the stream is truncated")
    _, version, algorithm, chunk_bytes, _, prefix, wrapped_bytes = HEADER.unpack(header)
    if (version, algorithm) != (VERSION, AES_256_GCM_SIV) or chunk_bytes not in CHUNK_LIMITS:
        raise _invalid("the stream is damaged, or needs a newer release of this package")
    wrapped = _read(source, wrapped_bytes)
    data_key = crypto.decrypt(ciphertext=wrapped, associated_data=associated_data, key=key).plaintext
    if len(data_key) != KEY_BYTES:
        raise _invalid("the stream's header holds no data key")
    cipher, bound = AESGCMSIV(data_key), _binding(header + wrapped, associated_data)
    for nonce, chunk in _chunks(source, chunk_bytes + TAG_BYTES, prefix):
        try:
            _write(target, cipher.decrypt(nonce, chunk, bound))
        except InvalidTag:
            raise _invalid("the stream was changed or truncated") from None


def envelope(ciphertext: bytes | str) -> bytes:
    """Returns the binary form of a ciphertext, which may be given as `conclave:v1:…` text."""
    data = ciphertext.encode() if isinstance(ciphertext, str) else bytes(ciphertext)
    if data.startswith(ENVELOPE_MAGIC):
        return data
    if data.startswith(MAGIC):
        raise CiphertextInvalidError("this is a stream", {"next": "use decrypt_stream or decrypt_file"})
    # Drops line breaks, a byte order mark, and the zeros of UTF-16.
    text = re.sub(rb"[^!-~]", b"", data)
    encoded = text.removeprefix(TEXT_PREFIX)
    if encoded == text or len(encoded) % 4 == 1 or not re.fullmatch(rb"[\w-]+", encoded):
        raise _invalid("this is no ciphertext of Conclave")
    return base64.urlsafe_b64decode(encoded + b"==")


@contextlib.contextmanager
def replacing(path: StrPath) -> Iterator[IO[bytes]]:
    """Yields a file that only its owner can read, and that takes the place of `path` once it is complete."""
    final = Path(path).resolve()
    if final.exists() and not final.is_file():
        raise ValueError(f"{path} is not a regular file; use the methods for streams")
    descriptor, partial = tempfile.mkstemp(dir=final.parent, prefix=".conclave-", suffix=".partial")
    try:
        with os.fdopen(descriptor, "wb") as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        os.replace(partial, final)
    except BaseException:
        os.unlink(partial)
        raise


def _binding(header: bytes, associated_data: bytes) -> bytes:
    hasher = blake3(derive_key_context="conclave stream v1: associated data")
    for part in (header, associated_data or b""):
        hasher.update(len(part).to_bytes(8) + part)
    return hasher.digest()


def _chunks(source: IO[bytes], size: int, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yields each chunk with its nonce, which marks the last one."""
    chunk, number = _read(source, size), 0
    while following := _read(source, size):
        yield prefix + number.to_bytes(4) + b"\0", chunk
        chunk, number = following, number + 1
    yield prefix + number.to_bytes(4) + b"\1", chunk


def _read(source: IO[bytes], size: int) -> bytes:
    """Reads `size` bytes unless the input ends. A pipe or a socket may return fewer at a time."""
    data = b""
    while len(data) < size and (more := source.read(size - len(data))) != b"":
        data += more
    return data


def _write(target: IO[bytes], data: bytes) -> None:
    """Writes everything. An unbuffered file may take only a part; some file-like objects return no count."""
    while data:
        written: int | None = target.write(data)
        data = data[len(data) if written is None else written :]


def _invalid(problem: str) -> CiphertextInvalidError:
    return CiphertextInvalidError(problem, {"next": "check that the whole file was copied, in binary mode"})
