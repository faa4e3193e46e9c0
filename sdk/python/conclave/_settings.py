"""Reads the client's settings and credential files."""

import codecs
import contextlib
import hashlib
import os
import re
import ssl
import urllib.parse
from collections.abc import Iterable
from pathlib import Path

from ._error import ConfigurationError

StrPath = str | os.PathLike[str]
DEFAULT_PORT = 7400
MAX_FILE_BYTES = 1 << 20


def addresses(given: str | Iterable[str] | None) -> list[tuple[str, int]]:
    """Parses `HOST[:PORT]`, with or without `https://`."""
    given = os.environ.get("CONCLAVE_ADDR", "") if given is None else given
    found = []
    for text in given.replace(",", " ").split() if isinstance(given, str) else given:
        try:
            url = urllib.parse.urlsplit(text if "//" in text else f"https://{text}")
            port = url.port or DEFAULT_PORT
        except ValueError:
            url = None
        if not url or url.scheme != "https" or not url.hostname or "@" in url.netloc or url.path.strip("/"):
            raise ConfigurationError("an address is not HOST:PORT", {"next": "correct addrs or CONCLAVE_ADDR"})
        found.append((url.hostname, port))
    if not found:
        raise ConfigurationError("no node is given", {"next": "pass addrs, or set CONCLAVE_ADDR"})
    return found


class TlsFiles:
    """The TLS context, which is replaced when its files change."""

    def __init__(self, ca_cert: StrPath | None, client_cert: StrPath | None, client_key: StrPath | None) -> None:
        self._paths = [os.path.abspath(path) if path else None for path in (ca_cert, client_cert, client_key)]
        self._digests = self._read_digests()
        self.context = _tls_context(ca_cert, client_cert, client_key)

    def reread(self) -> ssl.SSLContext:
        """Returns the context for the files' present content. Missing or invalid files leave it unchanged."""
        digests = self._read_digests()
        if digests and digests != self._digests:
            with contextlib.suppress(ConfigurationError):
                self.context, self._digests = _tls_context(*self._paths), digests
        return self.context

    def _read_digests(self) -> list[bytes] | None:
        """Returns `None` unless all are regular files, because a pipe can be read only once."""
        paths = [Path(path) for path in self._paths if path]
        with contextlib.suppress(OSError):
            if all(path.is_file() for path in paths):
                return [hashlib.sha256(path.read_bytes()).digest() for path in paths]
        return None


def _tls_context(ca_cert: StrPath | None, client_cert: StrPath | None, client_key: StrPath | None) -> ssl.SSLContext:
    """Trusts only `ca_cert`, or the system's CAs if there is none."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    try:
        if ca_cert:
            context.load_verify_locations(cadata=_text("ca_cert", ca_cert).encode("ascii", "ignore").decode())
        else:
            context.load_default_certs()
        if client_cert:
            context.load_cert_chain(client_cert, client_key)
    except (OSError, ValueError) as error:
        advice = "check that ca_cert, client_cert and client_key name PEM files"
        raise ConfigurationError(f"a certificate cannot be loaded: {error}", {"next": advice}) from None
    return context


def token_in(path: StrPath) -> str:
    return checked_token(_text("token_file", path))


def checked_token(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9_.=-]+", text.strip()):
        raise ConfigurationError("the token is empty or has foreign characters", {"next": "provide only the token"})
    return text.strip()


def _text(setting: str, path: StrPath) -> str:
    """Reads a file as editors and shells save it. Errors omit the path, which may be a secret given by mistake."""
    try:
        with Path(path).open("rb") as file:
            data = file.read(MAX_FILE_BYTES)
    except OSError as error:
        raise ConfigurationError(f"{setting} cannot be read: {error.strerror}", {"next": "check its path"}) from None
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return data.decode("utf-16" if is_utf16 else "utf-8-sig", "replace")
