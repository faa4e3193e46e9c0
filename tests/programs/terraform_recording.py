"""Records the requests of a Terraform provider, and sends them again without it.

A recording is a JSON Lines file. A string starts a step, and an array is one exchange: the request line, its headers,
its body, the status and the response. The last two are left out if the same request last got the same ones. Values that
the cluster chooses, tokens among them, are placeholders such as `<GrantId 2>`, and `<+30d>` is a time in 30 days.
"""

import base64
import hashlib
import http.client
import json
import re
import ssl
import threading
import time
from collections import Counter
from typing import NamedTuple

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding

TOKEN = "X-Vault-Token"
HEADERS = [TOKEN, "X-Vault-Namespace"]
# Fields whose values a later request or response can repeat.
CHOSEN = {
    *("CiphertextBlob", "GrantId", "GrantToken", "ImportToken", "PublicKey"),
    *("CurrentKeyMaterialId", "KeyMaterialId"),
    *("accessor", "ciphertext", "client_token", "hmac", "public_key", "signature"),
}
# Fields that are random or depend on the clock, and that nothing repeats.
IGNORED = {"EncryptedKeyMaterial", "creation_ttl", "lease_duration", "request_id", "ttl"}
# Lists that are in the order of their IDs.
UNORDERED = {"Aliases", "Grants"}
# The version is part of the placeholder, because the AWS provider rejects some.
UUID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-([0-9a-f])[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}")
PLACEHOLDER = re.compile(r"<(\w+) \d+>")
TIME = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z")
# A larger number is a time in seconds since 1970.
MIN_TIME = 10**9
DAY_S = 86_400
# What the AWS provider appends to a `name_prefix`.
SUFFIX = re.compile(r"20\d{16}[0-9a-f]{8}")
READ = re.compile(r"GET |sts |kms \S+ (Decrypt|Describe|Get|List)")


class Exchange(NamedTuple):
    """`line` is `METHOD PATH` for Vault, and `SERVICE REGION OPERATION` for AWS."""

    line: str
    headers: dict
    body: object
    status: int
    response: object

    def request(self):
        """Identifies the request, whichever token it has."""
        return json.dumps([self.line, self.headers | {TOKEN: None}, self.body], sort_keys=True)


class Placeholders:
    """Numbers the values that the cluster chooses, in the order in which they appear."""

    def __init__(self, token):
        self.names, self.values, self.counts = {}, {}, Counter()
        if token:
            self.name("client_token", token)

    def name(self, kind, value):
        if value not in self.names:
            self.counts[kind] += 1
            self.names[value] = f"<{kind} {self.counts[kind]}>"
            self.values[self.names[value]] = value
        return self.names[value]

    def hide(self, value, field=None):
        match value:
            case dict():
                return {name: self.hide(value[name], name) for name in sorted(value)}
            case list():
                items = [self.hide(item) for item in value]
                return sorted(items, key=json.dumps) if field in UNORDERED else items
            case int() | float() if value > MIN_TIME:
                return f"<{round((value - time.time()) / DAY_S):+}d>"
            case str() if value:
                # This keeps the version in `vault:v2:...`.
                prefix, colon, rest = value.rpartition(":")
                if field in CHOSEN or rest in self.names:
                    return prefix + colon + self.name(field, rest)
                return UUID.sub(lambda it: self.name(f"uuid{it[1]}", it[0]), TIME.sub("<time>", value))
        return value

    def hide_exchange(self, exchange):
        line, headers, body, status, response = exchange
        body = ignore(body, {"EncryptedKeyMaterial"})
        return Exchange(*map(self.hide, (line, headers, body, status, ignore(response, IGNORED))))

    def fill(self, value):
        text = PLACEHOLDER.sub(lambda it: json.dumps(self.values[it[0]])[1:-1], json.dumps(value))
        return json.loads(text)


def ignore(value, fields):
    if isinstance(value, str):
        return re.sub(r"(?<=<RequestId>)[^<]*", "", value)
    if isinstance(value, dict):
        return {name: "<any>" if name in fields else ignore(item, fields) for name, item in value.items()}
    return value


def decode(body):
    return json.loads(body) if body.startswith(b"{") else body.decode()


class Node:
    """A connection to the first node of a site."""

    def __init__(self, site):
        self.address, self.tls = site.ip(1), ssl.create_default_context(cafile=site.directory / "pki/ca.pem")
        self.connection = http.client.HTTPSConnection(self.address, 7400, timeout=120, context=self.tls)
        site.cleanup.callback(self.connection.close)

    def send(self, method, path, headers, body):
        self.connection.request(method, path, body, headers)
        response = self.connection.getresponse()
        return response.status, {"Content-Type": response.getheader("Content-Type", "text/plain")}, response.read()


class Recorder:
    """A proxy that passes one request at a time to a node, so that the recording has the order of their effects."""

    def __init__(self, site, token=None):
        self.node, self.placeholders, self.lock, self.steps = Node(site), Placeholders(token), threading.Lock(), {}
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(site.directory / "pki/node-1.pem", site.directory / "pki/node-1.key")
        self.port = site.web_server(self.forward, tls)[0]
        self.url = f"https://{site.host}:{self.port}"

    def start_step(self, name):
        """Returns the list to which the step's exchanges will be added."""
        self.exchanges = self.steps[name] = []
        return self.exchanges

    def forward(self, request):
        line = f"{request.command} {request.path}"
        if scope := re.search(r"/([^/]+)/([^/]+)/aws4_request", request.headers.get("Authorization", "")):
            line = f"{scope[2]} {scope[1]} {request.headers.get('X-Amz-Target', '').removeprefix('TrentService.')}"
        headers = {name: request.headers[name] for name in HEADERS if request.headers[name]}
        with self.lock:
            # The node would close the connection while the provider waits.
            self.node.connection.close()
            status, _, body = response = self.node.send(request.command, request.path, request.headers, request.body)
            exchange = Exchange(line.strip(), headers, decode(request.body), status, decode(body))
            exchange = self.placeholders.hide_exchange(exchange)
            # The AWS provider polls until it has read the same value several times.
            if not (READ.match(line) and exchange in self.exchanges):
                self.exchanges.append(exchange)
        return response


class Player:
    """Sends recorded requests to a node, with either a token or an access key."""

    def __init__(self, site, token=None, access_key=None):
        self.node, self.placeholders, self.wrapping_keys = Node(site), Placeholders(token), {}
        self.credentials = access_key and Credentials(*access_key.values())

    def play(self, recorded):
        """Returns the exchange as it happens now."""
        line, headers, body = self.placeholders.fill(recorded[:3])
        if "ValidTo" in body:
            body["ValidTo"] = int(time.time()) + int(body["ValidTo"].strip("<d>")) * DAY_S
        if "EncryptedKeyMaterial" in body:
            body["EncryptedKeyMaterial"] = wrap_material(body["KeyId"], self.wrapping_keys[body["ImportToken"]])
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
        request = self.signed(data, *line.split()) if self.credentials else (*line.split(), headers)
        status, _, response = self.node.send(*request, data)
        response = decode(response)
        if "ImportToken" in response:
            self.wrapping_keys[response["ImportToken"]] = response["PublicKey"]
        return self.placeholders.hide_exchange(Exchange(line, headers, body, status, response))

    def signed(self, data, service, region, operation=None):
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        if operation:
            headers = {"Content-Type": "application/x-amz-json-1.1", "X-Amz-Target": f"TrentService.{operation}"}
        request = AWSRequest("POST", f"https://{self.node.address}:7400/", headers, data)
        SigV4Auth(self.credentials, service, region).add_auth(request)
        return "POST", "/", dict(request.headers)


def wrap_material(key_id, public_key):
    """A key gets the same material each time, because the provider changes `valid_to` by importing it again."""
    material = hashlib.sha256(key_id.encode()).digest()
    oaep = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
    wrapped = serialization.load_der_public_key(base64.b64decode(public_key)).encrypt(material, oaep)
    return base64.b64encode(wrapped).decode()


def save(path, steps):
    lines, last = [], {}
    for name, exchanges in steps.items():
        lines.append(name)
        for exchange in exchanges:
            lines.append(exchange[:3] if last.get(exchange.request()) == exchange[3:] else exchange)
            last[exchange.request()] = exchange[3:]
    path.write_text("".join(json.dumps(line, ensure_ascii=False, separators=(",", ":")) + "\n" for line in lines))


def load(path):
    steps, last = {}, {}
    for line in map(json.loads, path.read_text().splitlines()):
        if isinstance(line, str):
            exchanges = steps[line] = []
            continue
        request = Exchange(*line[:3], None, None).request()
        last[request] = line[3:] or last[request]
        exchanges.append(Exchange(*line[:3], *last[request]))
    return steps


def requests_of(steps):
    """Returns the different requests of each step. OpenTofu works on several resources at once, and providers build
    lists from maps, so this drops the order of requests and of lists, and the numbers of placeholders."""

    def unordered(value):
        if isinstance(value, dict):
            return {name: unordered(item) for name, item in value.items()}
        return sorted(map(unordered, value), key=json.dumps) if isinstance(value, list) else value

    def anonymous(exchange):
        text = PLACEHOLDER.sub(r"<\1>", SUFFIX.sub("<suffix>", exchange.request()))
        return json.dumps([unordered(part) for part in json.loads(text)])

    return {f"{name}: {anonymous(exchange)}" for name, exchanges in steps.items() for exchange in exchanges}
