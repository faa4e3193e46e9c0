"""Finds the one API token, login token or JWT in a text. This follows `conclave_formats::token`."""

import base64
import hashlib
import re
import secrets

from blake3 import blake3

from . import _text

PREFIX, LOGIN_PREFIX, JWT_START = "cnclv_", "cncls_", "eyJ"
CHARACTERS, MIN_LOGIN_CHARACTERS, CHECK_BYTES = 84, 48, 4
ID_BYTES = 16
SECRET_BYTES = 32


def find(text: str) -> str:
    """Returns the token as it is sent after `Bearer`. A single word that has no known form is left to the node."""
    try:
        return _find(text)
    except _text.TextError:
        if re.fullmatch(r"[A-Za-z0-9_.=-]+", text.strip()):
            return text.strip()
        raise


def api_token_id(token: str) -> bytes | None:
    """Returns `None` for anything but an API token."""
    return _content(token)[:ID_BYTES] if _checked(token.removeprefix(PREFIX)) == token else None


def with_new_secret(token: str) -> str:
    content = _content(token)[:ID_BYTES] + secrets.token_bytes(SECRET_BYTES)
    return PREFIX + base64.b32encode(content + _check(content)).decode().rstrip("=").lower()


def secret_sha256(token: str) -> bytes:
    return hashlib.sha256(_content(token)[ID_BYTES:-CHECK_BYTES]).digest()


def _content(token: str) -> bytes:
    return base64.b32decode(token.removeprefix(PREFIX).upper() + "====")


def _check(content: bytes) -> bytes:
    return blake3(content, derive_key_context="conclave token v1: check").digest(CHECK_BYTES)


def _find(text: str) -> str:
    cleaned = _text.clean(text)
    other = _login_tokens(cleaned) or _jwts(cleaned)
    try:
        found = other | _api_tokens(cleaned)
    except _text.TextError:
        if not (found := other):
            raise
    if len(found) > 1:
        raise _text.several("token")
    if not found:
        raise _text.missing(text, "token")
    return found.pop()


def _api_tokens(text: str) -> set[str]:
    found = set()
    for prefix in re.finditer(_text.marker(PREFIX), text):
        rest, body = text[prefix.end() : prefix.end() + 8 * CHARACTERS], ""
        for word in re.split(r"[^A-Za-z0-9\s]", rest)[0].split():
            body += word if len(body) < CHARACTERS else ""
        if token := _checked(body):
            found.add(token)
        # The text around the token may mention the prefix.
        elif body and not rest.startswith(" "):
            raise _text.damaged("token")
    return found


def _checked(body: str) -> str | None:
    if not re.fullmatch(f"[A-Za-z2-7]{{{CHARACTERS}}}", body):
        return None
    content = _content(body)
    check = _check(content[:-CHECK_BYTES])
    return PREFIX + body.lower() if check == content[-CHECK_BYTES:] else None


def _login_tokens(text: str) -> set[str]:
    def is_complete(token: str) -> bool:
        # Only the last character of an incomplete group of base64 has unused bits, which are zero.
        last = {0: token[-1], 1: "", 2: "AQgw", 3: "AEIMQUYcgkosw048"}[(len(token) - len(LOGIN_PREFIX)) % 4]
        return len(token) >= MIN_LOGIN_CHARACTERS and token[-1] in last

    found = set()
    for part in re.split(f"(?={LOGIN_PREFIX})", text)[1:]:
        # The name of the next variable or field is no part of the token.
        part = re.split(r"(?<!\S)[^\s=:]*[=:]", part, maxsplit=1)[0]
        if part[len(LOGIN_PREFIX) :][:1].isalnum():
            token = re.split("[+/=]", _text.unwrap_base64(part, 0, "", is_complete)[0])[0]
            found |= {token} if len(token) >= MIN_LOGIN_CHARACTERS else set()
    return found


def _jwts(text: str) -> set[str]:
    if (start := text.find(JWT_START)) < 0:
        return set()
    jwt, end = _text.unwrap_base64(text, start, ".", lambda it: any(it.split(".", 2)[2:]))
    if JWT_START in text[end:]:
        raise _text.several("JWT")
    # A sentence may end after the JWT.
    if (jwt := jwt.rstrip(".")).count(".") == 2:
        return {jwt}
    if PREFIX in text:
        return set()
    raise _text.damaged("JWT")
