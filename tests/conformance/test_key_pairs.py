"""Signatures and shared secrets across a rotation, also with a node that ignores newer options."""

import random

from scripted import Respond
from sdks import refused


def test_a_rotation_changes_no_verification(kms, sdk):
    client = sdk.connect(kms)
    key = kms.key(cache_age=None, algorithm="ecdsa-p256")
    der = client.sign(key, b"v1")
    jws = client.sign(key, b"v1", jws=True)
    line = kms.run("sign", key, "--hash", "sha512", input="v1").stdout
    assert len(jws) == 64

    client.call("Keys/RotateKey", key=key)
    for signature in der, jws, der.hex().encode(), line.encode():
        assert client.verify(key, b"v1", signature) and not client.verify(key, b"v2", signature)

    client.call("Keys/SetVersionEnabled", key=key, version=1, enabled=False)
    with refused("VERSION_STATE"):
        client.verify(key, b"v1", der)


def test_a_rotation_changes_no_shared_secret(kms, sdk):
    client = sdk.connect(kms)
    key = kms.key(cache_age=None, algorithm="ml-kem-768")
    made = client.call("Crypto/Encapsulate", key=key)
    client.call("Keys/RotateKey", key=key)
    assert client.decapsulate(key, made.ciphertext, made.version) == made.plaintext
    assert client.call("Crypto/Decapsulate", key=key, ciphertext=made.ciphertext).version == 2

    key = kms.key(cache_age=None, algorithm="x25519")
    peer = random.Random(1).randbytes(32)
    shared = client.call("Crypto/DeriveSharedSecret", key=key, peer_public_key=peer).plaintext
    client.call("Keys/RotateKey", key=key)
    assert client.derive_shared_secret(key, peer, 1) == shared
    assert client.call("Crypto/DeriveSharedSecret", key=key, peer_public_key=peer).version == 2


def test_a_mismatch_is_an_error_if_the_node_has_left_versions_or_encodings_untried(scripted, sdk):
    raw = b"signature"
    text = b"5a" * 64
    for signature, options, response, expected in [
        (raw, {}, Respond(version=2), "cannot try older"),
        (raw, {}, Respond(version=2, valid=True), True),
        (raw, {}, Respond(version=1), False),
        (raw, {}, Respond(version=2, versions_tried=2), False),
        (raw, {"version": 2}, Respond(version=2), False),
        (raw, {"version": 2, "salt_length": 0}, Respond(version=2), "salt"),
        (text, {"version": 2}, Respond(version=2), "cannot decode"),
        (text, {}, Respond(), "cannot decode"),
        (text, {}, Respond(versions_tried=1), False),
    ]:
        client = scripted.connect(sdk, scripted(response))
        if isinstance(expected, bool):
            assert client.verify("releases", b"v1", signature, **options) is expected
            continue
        with refused("FEATURE_LEVEL", match=expected):
            client.verify("releases", b"v1", signature, **options)


def test_a_signing_option_that_the_node_ignores_is_an_error(scripted, sdk):
    ignoring = scripted.connect(sdk, scripted(then=Respond(signature=b"made", version=2)))
    assert ignoring.sign("releases", b"v1") == b"made"

    for option in {"version": 1}, {"salt_length": 0}, {"jws": True}:
        with refused("FEATURE_LEVEL", match="the node cannot (choose|select|return)"):
            ignoring.sign("releases", b"v1", **option)

        obeying = scripted.connect(sdk, scripted(Respond(signature=b"made", **option)))
        assert obeying.sign("releases", b"v1", **option) == b"made"
