"""A small HTTP client for the nodes of the development cluster."""

import json
import ssl
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPSConnection
from typing import Any

from guards.api.process import TIMEOUT_S
from guards.api.session import Session
from guards.api.shapes import describe


@dataclass(frozen=True)
class Response:
    """A complete response."""

    status: int
    media_type: str
    text: str

    def json(self) -> Any:
        """Returns the parsed body, or None if it is not JSON."""
        return json.loads(self.text) if self.text and self.media_type.endswith("json") else None


class Web:
    """Sends requests to one listener: the API with TLS and the administrator's token, or the local one without."""

    def __init__(self, session: Session, address: str, *, is_api: bool) -> None:
        self.facts = session.facts["http"]
        self.address = address
        self.tls = ssl.create_default_context(cafile=session.work / "dev/pki/ca.pem") if is_api else None
        self.headers = bearer(session, "dev/admin.token") if is_api else {}

    def send(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Response:
        """Sends a request without noting it. A body that is not a string is sent as JSON."""
        if self.tls:
            connection: HTTPConnection = HTTPSConnection(self.address, timeout=TIMEOUT_S, context=self.tls)
        else:
            connection = HTTPConnection(self.address, timeout=TIMEOUT_S)
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        content_type = {} if body is None else {"content-type": "application/json"}
        try:
            connection.request(method, path, text, self.headers | content_type | (headers or {}))
            response = connection.getresponse()
            media_type = response.getheader("content-type", "").split(";")[0]
            return Response(response.status, media_type, response.read().decode())
        finally:
            connection.close()

    def call(self, step: str, body: object = None, headers: dict[str, str] | None = None, **values: object) -> Any:
        """Sends `METHOD PATH`, notes the response's status and fields, and returns its JSON.

        The path may have `{placeholders}`. Text after the path tells apart several steps with the same route.
        """
        method, path, *_ = step.split()
        response = self.send(method, path.format(**values), body, headers)
        self.facts.add(step, f"{response.status} {response.media_type}".strip())
        if (document := response.json()) is not None:
            describe(self.facts, step, document)
        return document


def bearer(session: Session, token_file: str) -> dict[str, str]:
    """Returns the header that presents a token."""
    return {"authorization": f"Bearer {(session.work / token_file).read_text().strip()}"}
