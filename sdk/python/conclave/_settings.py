"""Reads the client's settings and credential files."""

import contextlib
import hashlib
import os
import re
import secrets
import ssl
import tempfile
import urllib.parse
from collections.abc import Iterable, Iterator
from pathlib import Path

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization

from . import _key_file, _native, _platform, _text, _tokens
from ._error import ConfigurationError

StrPath = str | os.PathLike[str]
DEFAULT_PORT = 7400
# A SEQUENCE that begins with the identifier of signed data. Windows labels such a bundle CERTIFICATE.
PKCS7_START = re.compile(rb"\x30.{1,5}\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02", re.DOTALL)
SCHEMES = ("https", "grpcs", "tls", "tcp")
MAX_FILE_BYTES = 1 << 20


def addresses(given: str | Iterable[str] | None) -> list[tuple[str, int]]:
    """Parses `HOST[:PORT]`, with or without `https://`."""
    given = os.environ.get("CONCLAVE_ADDR", "") if given is None else given
    found = []
    for text in map(_text.typed, re.findall(r"[^,\s]+", _text.typed(given)) if isinstance(given, str) else given):
        try:
            url = urllib.parse.urlsplit(text if "//" in text else f"https://{text}")
            port = DEFAULT_PORT if url.port is None else url.port
        except ValueError:
            url = None
        is_valid = url and port and url.scheme in SCHEMES and "@" not in url.netloc and not url.path.strip("/")
        if not is_valid or not url or not url.hostname:
            raise ConfigurationError("an address is not HOST:PORT", {"next": "correct addrs or CONCLAVE_ADDR"})
        found.append((url.hostname, port))
    if not found:
        raise ConfigurationError("no node is given", {"next": "pass addrs, or set CONCLAVE_ADDR"})
    return found


class TlsFiles:
    """The TLS context, which is replaced when its files change."""

    def __init__(
        self,
        ca_cert: StrPath | None,
        client_cert: StrPath | None,
        client_key: StrPath | None,
        passphrase_file: StrPath | None = None,
    ) -> None:
        files = (ca_cert, client_cert, client_key, passphrase_file)
        self.paths = [os.path.abspath(path) if path else None for path in files]
        self._digests = self._read_digests()
        self.context = _tls_context(ca_cert, client_cert, client_key or None, passphrase_file)

    def reread(self) -> ssl.SSLContext:
        """Returns the context for the files' present content. Missing or invalid files leave it unchanged."""
        digests = self._read_digests()
        if digests and digests != self._digests:
            with contextlib.suppress(ConfigurationError):
                self.context, self._digests = _tls_context(*self.paths), digests

        _native.adopt_context(self.context)
        return self.context

    def _read_digests(self) -> list[bytes] | None:
        """Returns `None` unless all are regular files, because a pipe can be read only once."""
        paths = [Path(path) for path in self.paths if path]
        with contextlib.suppress(OSError):
            if all(path.is_file() for path in paths):
                return [hashlib.sha256(path.read_bytes()).digest() for path in paths]
        return None


def _tls_context(
    ca_cert: StrPath | None, client_cert: StrPath | None, client_key: StrPath | None, passphrase_file: StrPath | None
) -> ssl.SSLContext:
    """Trusts only `ca_cert`, or the system's CAs if there is none."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    try:
        if ca_cert:
            with _reading("ca_cert", ca_cert) as text:
                context.load_verify_locations(cadata=b"".join(_certificates(text)))
        else:
            context.load_default_certs()
        if client_cert:
            _load_identity(context, client_cert, client_key, passphrase_file)
    except (OSError, ValueError, UnsupportedAlgorithm) as error:
        advice = "check that ca_cert, client_cert and client_key name PEM files"
        raise ConfigurationError(f"a certificate cannot be loaded: {error}", {"next": advice}) from None
    return context


def _load_identity(
    context: ssl.SSLContext, client_cert: StrPath, client_key: StrPath | None, passphrase_file: StrPath | None
) -> None:
    """Loads a certificate and its key, which may be in the same file."""
    with _reading("client_cert", client_cert) as text:
        chain = _certificates(text)
    # Files that OpenSSL reads as they are need no temporary directory, which a container may lack.
    if not passphrase_file and all(os.path.isfile(path) for path in (client_cert, client_key or client_cert)):
        with contextlib.suppress(ssl.SSLError):
            context.load_cert_chain(client_cert, client_key)
            return
    data = _read("client_key", client_key) if client_key else text.encode()
    passphrase = _read("client_key_passphrase_file", passphrase_file) if passphrase_file else None
    with _reading("client_key", client_key or client_cert, text):
        key = _key_file.private_key(_limited(data), passphrase)
    # `ssl` reads only files. This one has the key under a password that never leaves the process.
    password = secrets.token_hex(32).encode()
    encryption = serialization.BestAvailableEncryption(password)
    encrypted = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption)
    with tempfile.TemporaryDirectory() as directory:
        identity = Path(directory, "identity.pem")
        identity.write_bytes("".join(map(ssl.DER_cert_to_PEM_cert, chain)).encode() + encrypted)
        context.load_cert_chain(identity, password=password)


def _certificates(text: str) -> list[bytes]:
    sections = _text.pem(text, ["CERTIFICATE", "PKCS7"], "PEM certificate")
    certificates = [der for _, der in sections if not PKCS7_START.match(der)]
    if not certificates:
        raise _text.TextError("the input is a PKCS #7 bundle; convert it with `openssl pkcs7 -print_certs`")

    return certificates


def token_in(path: StrPath) -> str:
    with _reading("token_file", path) as text:
        return _tokens.find(text)


def checked_token(text: str) -> str:
    try:
        return _tokens.find(_text.decode(_limited(text.encode(errors="replace"))))
    except _text.TextError as error:
        raise ConfigurationError(f"token cannot be used: {error}", {"next": "provide only the token"}) from None


@contextlib.contextmanager
def _reading(setting: str, path: StrPath, text: str | None = None) -> Iterator[str]:
    """Yields the text of a file, which is read unless it is given, and names the file in errors about that text."""
    try:
        yield _text.decode(_limited(_read(setting, path))) if text is None else text
    except _text.TextError as error:
        advice = f"check that {setting} names the right file"
        raise ConfigurationError(f"{setting} {os.fspath(path)} cannot be used: {error}", {"next": advice}) from None


def _read(setting: str, path: StrPath) -> bytes:
    """The error omits the path, which may be a secret given by mistake."""
    try:
        with _platform.open_to_read(Path(path)) as file:
            return file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise ConfigurationError(f"{setting} cannot be read: {error.strerror}", {"next": "check its path"}) from None


def _limited(data: bytes) -> bytes:
    if len(data) > MAX_FILE_BYTES:
        raise _text.TextError("the input is larger than the limit of 1 MiB")
    return data
