"""Keys that are a public key alone, through the command line, the Python SDK, transit and the AWS API."""

import json
import os

import pytest
from aws_support import Aws
from botocore.exceptions import ClientError
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from support import FULL
from vault_support import BAO, b64, private_der, public_pem, start_conclave, start_openbao, wrap_for

import conclave
from conclave import errors

GENERATORS = {
    "ed25519": ed25519.Ed25519PrivateKey.generate,
    "ecdsa-p384": lambda: ec.generate_private_key(ec.SECP384R1()),
    "rsa-2048": lambda: rsa.generate_private_key(65537, 2048),
}
MESSAGE = b64(b"release 1.0")


def test_a_public_key_verifies_and_does_not_sign_in_any_front_end(site):
    aws, private = Aws(site), ec.generate_private_key(ec.SECP256R1())
    signature = private.sign(b"release", ec.ECDSA(SHA256()))
    for name, content in {"vendor.pem": public_pem(private).encode(), "file": b"release", "sig": signature}.items():
        (site.directory / name).write_bytes(content)
    imported = site.run("key", "import", "vendor", "--public-key-file", "vendor.pem", "--exportable")
    assert "it verifies, and cannot sign" in imported.stdout
    key = site.json("key", "show", "vendor")["key"]
    assert (key["algorithm"], key["versions"][0]["material"]) == ("ecdsa-p256", "public")
    site.run("verify", "vendor", "sig", "file")
    for command in (["sign", "vendor", "file"], ["key", "export", "vendor", "--out", "private"]):
        refused = site.run(*command, check=False)
        assert refused.returncode == 1 and "has only a public key" in refused.stderr, refused.stderr
    assert "must also be imported" in site.run("key", "rotate", "vendor", check=False).stderr

    kms, request = aws.client(), {"KeyId": key["id"], "Message": b"release", "SigningAlgorithm": "ECDSA_SHA_256"}
    assert kms.verify(**request, Signature=signature)["SignatureValid"]
    with pytest.raises(ClientError, match=r"InvalidKeyUsageException.*has only a public key"):
        kms.sign(**request)

    files = {"ca_cert": site.directory / "pki/ca.pem", "token_file": site.directory / "admin.token"}
    with conclave.Client(site.environment["CONCLAVE_ADDR"], **files) as client:
        answer = client.keys.import_public_key(alias="partner", public_key=public_pem(private).encode())
        assert answer.key.versions[0].public_only
        assert client.verify(key="partner", message=b"release", signature=signature)
        with pytest.raises(errors.KeyKindError, match="has only a public key"):
            client.sign(key="partner", message=b"release")


@pytest.mark.parametrize("program", [BAO, *(["vault"] if FULL else [])], ids=os.path.basename)
@pytest.mark.generates_rsa_keys
@pytest.mark.slow
def test_transit_treats_public_keys_as_vault_does(site, program):
    source, kms = start_openbao(site, program), start_conclave(site)

    def on_both(method, path, body=None):
        """Returns the data of a request that has the same result on both sides, or `None` if both refuse it."""
        results = [server.send(method, f"transit/{path}", body and body(server)) for server in (source, kms)]
        theirs, ours = (answer and answer.get("data") or {} if status < 300 else None for status, answer in results)
        assert (theirs is None) == (ours is None), (path, results)
        return theirs, ours

    def import_version(name, version=0, public=None, private=None):
        def body(server):
            key = (
                {"public_key": public_pem(public)} if public else {"ciphertext": wrap_for(server, private_der(private))}
            )
            return key | ({"version": version} if version else {})

        return on_both("PUT", f"keys/{name}/import_version", body)[1] is not None

    def assert_same_exports(name):
        for part in ("public-key", "signing-key"):
            theirs, ours = on_both("GET", f"export/{part}/{name}")
            # OpenBao drops the last line break of a PEM, and Vault does not.
            texts = [{version: text.strip() for version, text in it["keys"].items()} for it in (theirs, ours)]
            assert texts[0] == texts[1], (name, part)

    for name, generate in GENERATORS.items():
        first, second = generate(), generate()
        settings = {"type": name, "exportable": True, "allow_plaintext_backup": True}
        source.put("keys/owner-" + name + "/import", ciphertext=wrap_for(source, private_der(first)), type=name)
        signature = source.put(f"sign/owner-{name}", input=MESSAGE)["signature"]
        for server in (source, kms):
            server.put(f"keys/{name}/import", public_key=public_pem(first), **settings)
            assert server.put(f"verify/{name}", input=MESSAGE, signature=signature)["valid"]
            assert server.send("PUT", f"transit/keys/{name}/rotate")[0] >= 400
        theirs, ours = on_both("GET", f"keys/{name}")
        assert [it["keys"]["1"]["public_key"] for it in (theirs, ours)] == [theirs["keys"]["1"]["public_key"]] * 2
        assert ours["imported_key"] and ours["supports_signing"]
        refusals = [("PUT", f"sign/{name}", {"input": MESSAGE}), ("GET", f"export/signing-key/{name}", None)]
        if name == "rsa-2048":
            ciphertext = kms.put(f"encrypt/{name}", plaintext=MESSAGE)["ciphertext"]
            assert source.put(f"decrypt/owner-{name}", ciphertext=ciphertext)["plaintext"] == MESSAGE
            refusals += [("PUT", f"{it}/{name}", {"ciphertext": ciphertext}) for it in ("decrypt", "rewrap")]
            refusals += [("GET", f"byok-export/{name}/{name}", None)]
        for method, path, body in refusals:
            status, answer = kms.send(method, f"transit/{path}", body)
            assert status == 400 and "only a public key" in json.dumps(answer), (path, answer)

        # Backups move in both directions, with the key for HMACs.
        for maker, user in ((source, kms), (kms, source)):
            user.put(f"restore/copy-{name}", backup=maker.get(f"backup/{name}")["backup"])
            assert user.put(f"verify/copy-{name}", input=MESSAGE, signature=signature)["valid"]
            assert user.put(f"hmac/copy-{name}", input=MESSAGE) == maker.put(f"hmac/{name}", input=MESSAGE)
        # That key is random: it does not follow from the public key.
        kms.put(f"keys/again-{name}/import", public_key=public_pem(first), type=name)
        hmac = kms.put(f"hmac/{name}", input=MESSAGE)["hmac"]
        assert hmac != kms.put(f"hmac/again-{name}", input=MESSAGE)["hmac"]

        assert import_version(name, public=second)
        assert not import_version(name, 1, public=second) and not import_version(name, 1, private=second)
        assert import_version(name, private=second)
        assert_same_exports(name)
        assert import_version(name, 1, private=first) and not import_version(name, 1, private=first)
        assert_same_exports(name)
        assert kms.put(f"verify/{name}", input=MESSAGE, hmac=hmac)["valid"]

    public = public_pem(GENERATORS["ed25519"]())
    for unfit in ({"type": "aes256-gcm96"}, {"type": "ecdsa-p256"}, {"type": "ed25519", "derived": True}):
        assert on_both("PUT", "keys/unfit/import", lambda _, it=unfit: it | {"public_key": public}) == (None, None)
    for server in (source, kms):
        server.put("keys/rotatable/import", public_key=public, type="ed25519", allow_rotation=True)
        server.put("keys/rotatable/rotate")
        assert server.put("sign/rotatable", input=MESSAGE)["key_version"] == 2
