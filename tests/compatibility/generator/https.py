"""Sends HTTPS requests to node 1, and records them as probes."""

import hashlib
import hmac
import json
import ssl
from contextlib import closing
from dataclasses import asdict
from datetime import UTC, datetime
from http.client import HTTPSConnection
from typing import Any

from .cluster import PATIENCE_S, Cluster, FixtureError
from .probe import Request


def native(cluster: Cluster, method: str, body: Any, instance: str = "default") -> Request:
    """The first administrator's request to the JSON API, for a method such as `Keys/GetKey`."""
    token = (cluster.root / "admin.token").read_text().strip()
    headers = {"content-type": "application/json", "authorization": f"Bearer {token}", "x-conclave-instance": instance}
    return Request(f"POST /conclave.v1.{method}", body, tuple(headers.items()))


def send(cluster: Cluster, request: Request) -> tuple[int, Any]:
    """Returns the status of the response and its JSON, if any."""
    host = f"{cluster.ip(1)}:7400"
    body = b"" if request.body is None else json.dumps(request.body).encode()
    headers, route = dict(request.headers), request.route
    if request.access_key:
        headers |= _signature_headers(request.access_key, host, route, body)
        route = "POST /"
    method, path = route.split()
    tls = ssl.create_default_context(cafile=cluster.root / "pki/ca.pem")
    with closing(HTTPSConnection(host, timeout=PATIENCE_S, context=tls)) as connection:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        text = response.read()
    return response.status, json.loads(text) if text else None


def ok(cluster: Cluster, request: Request) -> Any:
    """Sends a request that must succeed."""
    status, output = send(cluster, request)
    if status >= 300:
        raise FixtureError(f"{request.route}: status {status}: {output}")
    return output


def record(cluster: Cluster, request: Request) -> dict[str, Any]:
    """Sends a request and returns what the tests will expect. The text of an error may change, so it is left out."""
    status, output = send(cluster, request)
    return asdict(request) | {"status": status, "json": output if status < 300 else None}


def _signature_headers(access_key: tuple[str, str], host: str, operation: str, body: bytes) -> dict[str, str]:
    """Signs with AWS Signature Version 4."""
    key_id, secret = access_key
    date = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
    headers = {"host": host, "x-amz-date": date, "x-amz-target": f"TrentService.{operation}"}
    names, lines = ";".join(headers), "".join(f"{name}:{value}\n" for name, value in headers.items())
    canonical = f"POST\n/\n\n{lines}\n{names}\n{hashlib.sha256(body).hexdigest()}"
    scope = f"{date[:8]}/us-east-1/kms/aws4_request"
    text = f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
    signature = f"AWS4{secret}".encode()
    for part in (*scope.split("/"), text):
        signature = hmac.digest(signature, part.encode(), "sha256")
    credential = f"Credential={key_id}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {credential}"}
