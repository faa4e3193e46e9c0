"""Stores ciphertexts of release 0.2.0, and a backup with their key. See tests/fixtures/releases/README.md."""

import contextlib
import io
import json
import shutil
import sys
import tempfile
from pathlib import Path

from offsite_support import FIXTURES
from support import Site

import conclave

RELEASE = "0.2.0"
CASES = [
    {"plaintext": "", "context": "", "aad": "", "record": ""},
    {"plaintext": "attack at dawn", "context": "mandant-ä", "aad": '{"tenant":"a"}', "record": "orders/17"},
]


def main(rust_driver):
    archive = FIXTURES / RELEASE / "messages"
    if archive.with_suffix(".tar.gz").exists():
        sys.exit(f"{archive}.tar.gz exists; the fixtures of a published release must not change")

    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as cleanup:
        site = Site(Path(work), cleanup)
        if {site.run("--version").stdout.split()[1], conclave.__version__} != {RELEASE}:
            sys.exit(f"set CONCLAVE_BIN and PYTHONPATH to the program and the Python SDK of release {RELEASE}")

        site.cluster()
        # Unlike a token, a certificate's name does not expire.
        site.run("principal", "credential", "add", "admin", "--cert-san", "conclave://test/principal/admin")
        site.run("key", "policy", "orders", "--max-cache-age", "1h")

        rows = []
        for version in 1, 2:
            rows += [row | {"version": version} for case in CASES for row in encrypt(site, rust_driver, case)]
            site.run("key", "rotate", "orders")

        kept = Path(work, "kept")
        shutil.copytree(site.directory / "shares", kept / "shares")
        (kept / "messages.json").write_text(json.dumps(rows, indent=1))
        operator = site.principal("olga", "cluster", "Operator")
        site.run("--token-file", operator, "operator", "snapshot", "save", "--out", kept / "backup")
        print("wrote", shutil.make_archive(archive, "gztar", kept))


def encrypt(site, rust_driver, case):
    plaintext, context, aad, record_id = (text.encode() for text in case.values())

    def row(writer, kind, ciphertext):
        record = case["record"] if kind == "local-1" else ""
        return case | {"record": record, "writer": writer, "kind": kind, "ciphertext": ciphertext.hex()}

    files = {"ca_cert": site.directory / "pki/ca.pem", "token_file": site.directory / "admin.token"}
    with conclave.Client(site.environment["CONCLAVE_ADDR"], **files) as client:
        message = client.local("orders", context=context).encrypt(plaintext, aad, record_id=record_id)
        yield row("python", "local-1", message)
        yield row("python", "remote", client.encrypt("orders", plaintext, aad, context=context))
        client.encrypt_stream("orders", io.BytesIO(plaintext), stream := io.BytesIO(), aad, context=context)
        yield row("python", "stream", stream.getvalue())

    request = case | {"op": "encrypt", "key": "orders", "data": plaintext.hex(), "times": 1, "callers": 1}
    response = json.loads(site.execute(rust_driver, input=json.dumps(request)).stdout)
    yield row("rust", "local-1", bytes.fromhex(response["data"]))

    flags = ["--aad", case["aad"], "--context", case["context"]] if aad else []
    yield row("command line", "local-1", site.run("rewrap", *flags, input=message, text=False).stdout)
    yield row("command line", "remote", site.run("encrypt", "orders", *flags, input=plaintext, text=False).stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
