"""The Python SDK on the inputs that `tests/inputs/saved` gives to the command line and the Rust SDK."""

import base64
import contextlib
import functools
import gzip
import io
import itertools
import json
import os
import re
import threading
from pathlib import Path

import pytest
from support import Site

import conclave
from conclave import errors

CASES = json.loads((Path(__file__).parents[1] / "inputs/saved/cases.json").read_text())
ALPHABETS = {
    "hex": bytes.hex,
    "HEX": lambda it: it.hex().upper(),
    "base64": lambda it: base64.b64encode(it).decode(),
    "base64url": lambda it: base64.urlsafe_b64encode(it).decode().rstrip("="),
}
# The tests share one cluster.
pytestmark = pytest.mark.xdist_group("python-input")


def insert(text, count, inserted):
    return inserted.join(text[at : at + count] for at in range(0, len(text), count))


def wrap(text, width):
    return "".join(insert(line, width, "\n") + "\n" for line in text.splitlines())


def curly_quotes(text):
    quotes = itertools.cycle("“”")
    return re.sub('"', lambda _: next(quotes), text)


STEPS = {
    "replace": str.replace,
    "trim_end": str.rstrip,
    "around": lambda text, before, after: before + text + after,
    "before_lines": lambda text, prefix: "".join(f"{prefix}{line}\n" for line in text.splitlines()),
    "insert": insert,
    "wrap": wrap,
    "curly_quotes": curly_quotes,
}
ALTERATIONS = {
    "gzip": gzip.compress,
    "base64": base64.encodebytes,
    "hex": lambda it: wrap(it.hex(), 60).encode(),
    "redirected in PowerShell 5": lambda it: (it.decode("latin-1") + "\r\n").encode("utf-16"),
    "redirected in PowerShell 7": lambda it: (it.decode(errors="replace") + "\r\n").encode(),
    "text-mode transfer": lambda it: it.replace(b"\n", b"\r\n"),
    "appended LF": lambda it: it + b"\n",
    "appended CRLF": lambda it: it + b"\r\n",
    "truncated": lambda it: it[: len(it) // 2],
}


def edit(text, case):
    return functools.reduce(lambda text, step: STEPS[step[0]](text, *step[1:]), case["steps"], text)


def forms(text):
    for case in CASES["encodings"] + CASES["edits"]:
        yield case["name"], edit(text, case).encode(case.get("encoding", "utf-8"), "replace")


def spelled(data):
    return {it["name"]: edit(ALPHABETS[it["alphabet"]](data), it).rstrip() + "\n" for it in CASES["spellings"]}


def altered(kind, data):
    return [(it["name"], ALTERATIONS[it["name"]](data), it[kind]) for it in CASES["alterations"]]


@pytest.fixture(scope="module")
def kms(tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        site = Site(tmp_path_factory.mktemp("input"), cleanup)
        site.cluster()
        yield site


def connect(kms, addrs=None, **options):
    files = {"ca_cert": kms.directory / "pki/ca.pem"}
    if "client_cert" not in options:
        files["token_file"] = kms.directory / "admin.token"
    return conclave.Client(addrs or kms.environment["CONCLAVE_ADDR"], **files | options)


def pipe_with(path, content):
    os.mkfifo(path)
    threading.Thread(target=path.write_bytes, args=[content], daemon=True).start()
    return path


def test_tokens_are_found_in_every_form_and_file(kms, tmp_path):
    file = tmp_path / "token"

    def find(content):
        file.write_bytes(content)
        return connect(kms, token_file=file)._caller.cluster.token

    for name, token in CASES["tokens"].items():
        for form, saved in forms(token + "\n"):
            assert find(saved) == token, (name, form)
    for case in CASES["token_files"]:
        text = re.sub("<([A-Z]+)>", lambda it: CASES["tokens"][it[1]], case["text"])
        if "token" in case:
            assert find(text.encode()) == connect(kms, token=text)._caller.cluster.token, case
            assert find(text.encode()) == CASES["tokens"][case["token"]], case
            continue
        with pytest.raises(conclave.ConfigurationError, match=case["error"]) as refused:
            find(text.encode())
        assert str(file) in str(refused.value) and not re.search("cnclv_|cncls_|eyJ", str(refused.value))
    with pytest.raises(conclave.ConfigurationError, match="gunzip"):
        find(gzip.compress(b"token"))
    with pytest.raises(conclave.ConfigurationError, match="1 MiB"):
        connect(kms, token_file="/dev/zero")


def test_certificates_and_keys_are_read_in_every_form(kms, tmp_path):
    kms.run("principal", "create", "app", "--cert-san", "conclave://test/principal/app")
    kms.run("pki", "issue", "--dir", "pki", "--principal", "app")
    names = {"ca_cert": "ca.pem", "client_cert": "app.pem", "client_key": "app.key"}
    texts = {setting: (kms.directory / "pki" / name).read_text() for setting, name in names.items()}

    def caller(**files):
        with connect(kms, **files) as client:
            return client.access.get_caller()

    expected = caller(**{setting: kms.directory / "pki" / name for setting, name in names.items()})
    for saved in zip(*map(forms, texts.values()), strict=True):
        for setting, (_, content) in zip(names, saved, strict=True):
            (tmp_path / setting).write_bytes(content)
        assert caller(**{setting: tmp_path / setting for setting in names}) == expected, saved[0][0]
    both = (texts["client_cert"] + texts["client_key"]).encode("utf-16")
    assert caller(client_cert=pipe_with(tmp_path / "both", both)) == expected

    other = (kms.directory / "pki/operator.pem").read_text()
    (tmp_path / "ca_cert").write_text(f"{other}DISABLED {texts['ca_cert']}")
    with pytest.raises(conclave.UnreachableError):
        connect(kms, ca_cert=tmp_path / "ca_cert", timeout=0.3).access.get_caller()


def test_addresses_and_empty_variables(kms, monkeypatch):
    for name in "ADDR", "CA_CERT", "TOKEN_FILE", "CLIENT_CERT", "CLIENT_KEY", "INSTANCE":
        monkeypatch.setenv(f"CONCLAVE_{name}", "")
    for case in CASES["addresses"]:
        text = case["text"].replace("<HOST>", kms.ip(1)).replace("<PORT>", "7400")
        for addrs in text, [text]:
            with contextlib.nullcontext() if case["is_valid"] else pytest.raises(conclave.ConfigurationError):
                assert connect(kms, addrs).keys.get_key(key="orders").key, case
    with pytest.raises(errors.UnauthenticatedError):
        connect(kms, token_file=None).keys.get_key(key="orders")


def test_ciphertexts_and_streams_are_read_in_every_form(kms):
    client = connect(kms)

    def decrypt_stream(saved):
        client.decrypt_stream(io.BytesIO(saved), target := io.BytesIO())
        return target.getvalue()

    spellings = spelled(client.encrypt("orders", bytes(100)))
    texts = [spellings[name] for name in ("hex", "hex of PostgreSQL", "base64", "base64url")]
    for text in *texts, "conclave:v1:" + spellings["base64url"]:
        assert client.decrypt(text) == bytes(100)
        for form, saved in forms(text):
            assert client.decrypt(saved) == bytes(100), (text, form)
    assert client.decrypt("\n".join(text[at : at + 8] for at in range(0, len(text), 8))) == bytes(100)
    small = altered("ciphertext", client.encrypt("orders", bytes(8_000)))
    cases = [(decrypt, *it) for it in small for decrypt in (client.decrypt, decrypt_stream)]
    for size in 70_000, 600_000:
        client.encrypt_stream("orders", io.BytesIO(bytes(size)), stream := io.BytesIO())
        cases += [(decrypt_stream, *it) for it in altered("stream", stream.getvalue())]
    for decrypt, form, saved, says in cases:
        with pytest.raises(errors.CiphertextInvalidError, match=says) if says else contextlib.nullcontext():
            assert decrypt(saved) == bytes(8_000), form


def test_signatures_and_public_values_are_read_in_every_form(kms):
    client = connect(kms)
    for algorithm in "ecdsa-p256", "ml-dsa-44", "ml-kem-768", "x25519":
        client.keys.create_key(alias=algorithm, algorithm=algorithm)
    spellings = spelled(client.sign("ecdsa-p256", b"v1").signature)
    for spelling, text in (spellings | {"text": kms.run("sign", "ecdsa-p256", input="v1").stdout}).items():
        assert client.verify("ecdsa-p256", b"v1", text) and not client.verify("ecdsa-p256", b"v2", text)
        for form, saved in forms(text):
            assert client.verify("ecdsa-p256", b"v1", saved), (spelling, form)
    for form, saved, says in altered("signature", client.sign("ml-dsa-44", b"v1").signature):
        if says in (None, "NOT valid"):
            assert client.verify("ml-dsa-44", b"v1", saved) is (says is None), form
            continue
        with pytest.raises(errors.InvalidArgumentError, match=says):
            client.verify("ml-dsa-44", b"v1", saved)
    made, peer = client.crypto.encapsulate(key="ml-kem-768"), bytes(range(32))
    for text in spelled(made.ciphertext).values():
        assert client.decapsulate("ml-kem-768", text, version=1) == made.plaintext
    assert len({client.derive_shared_secret("x25519", it, version=1) for it in (peer, peer.hex())}) == 1


def test_pipes_are_read_once_and_written_to_and_credentials_are_not_overwritten(kms, tmp_path):
    refused = connect(kms, token_file=pipe_with(tmp_path / "token", CASES["tokens"]["TOKEN"].encode()))
    with pytest.raises(errors.UnauthenticatedError):
        refused.encrypt("orders", b"")
    client = connect(kms)
    read_end, write_end = os.pipe()
    with open(read_end, "rb") as reader:
        with open(write_end, "wb"):
            client.encrypt_file("orders", pipe_with(tmp_path / "plain", b"data"), f"/dev/fd/{write_end}")
        (tmp_path / "encrypted").write_bytes(reader.read())
    (tmp_path / "link").symlink_to(tmp_path / "decrypted")
    client.decrypt_file(tmp_path / "encrypted", tmp_path / "link")
    assert (tmp_path / "decrypted").read_bytes() == b"data"
    with pytest.raises(ValueError, match="credential files"):
        client.decrypt_file(tmp_path / "encrypted", kms.directory / "admin.token")
