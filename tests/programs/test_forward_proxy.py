"""A node fetches an issuer's keys and sends audit records through tinyproxy."""

import json
import ssl
import time

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from support import listens, read, wait

# Only the proxy can resolve this name: it runs with its own /etc/hosts.
HOST = "login.example.test"


def start_proxy(site, port):
    (site.directory / "hosts").write_text(f"{site.host} {HOST}\n")
    settings = f"Listen {site.host}\nPort 3128\nBasicAuth kms s3cret\nConnectPort {port}\nLogLevel Connect\n"
    (site.directory / "proxy.conf").write_text(settings)
    script = "mount --bind hosts /etc/hosts && exec tinyproxy -d -c proxy.conf"
    site.spawn("proxy", "unshare", "--mount", "sh", "-c", script)
    wait("tinyproxy listens", lambda: listens(site.host, 3128))


def test_outgoing_requests_use_https_proxy(site):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*site.issue(9, HOST))
    key, pages = rsa.generate_private_key(65537, 2048), {}
    port, requests = site.web_server(lambda it: (200, {}, json.dumps(pages.get(it.path)).encode()), tls)
    url = f"https://{HOST}:{port}"
    pages["/.well-known/openid-configuration"] = {"issuer": url, "jwks_uri": f"{url}/keys?p=signin"}
    pages["/keys?p=signin"] = {"keys": [jwt.algorithms.RSAAlgorithm.to_jwk(key.public_key(), as_dict=True)]}
    start_proxy(site, port)

    environment = {"HTTPS_PROXY": f"http://kms:s3cret@{site.host}:3128", "SSL_CERT_FILE": "pki/ca.pem"}
    site.cluster(extra=f'[audit]\nsinks = [{{name = "siem", to = "{url}/audit"}}]', environment=environment)
    site.run("issuer", "add", "corp", "--url", url)
    site.run("principal", "credential", "add", "admin", "--jwt-sub", "corp:jane")
    token = jwt.encode({"iss": url, "sub": "jane", "aud": "conclave", "exp": time.time() + 600}, key, "RS256")
    site.run("--token-file", "-", "key", "show", "orders", input=token)

    wait("audit records", lambda: any(b"CreateKey" in it.body for it in requests))
    assert {it.path for it in requests} == {*pages, "/audit"}
    assert all(it.headers["User-Agent"].startswith("conclave/") for it in requests)
    assert f"CONNECT {HOST}:{port}" in read(site.directory / "proxy.log")
    assert "s3cret" not in read(site.directory / "node-1.log")
