"""Mounts, key settings and rare parameters behave as in OpenBao and, at full scale, in Vault."""

import itertools
import os

import pytest
from support import FULL
from vault_support import BAO, b64, start_conclave, start_openbao, wrap_for

# Members that name one server's own objects or build.
OWN = {"accessor", "uuid", "running_plugin_version"}
MOUNT = {
    "type": "transit",
    "description": "Keys\nof the shop",
    "local": True,
    "seal_wrap": True,
    "options": {"team": "shop", "tier": "1"},
    "config": {
        "default_lease_ttl": "1h",
        "max_lease_ttl": "7200s",
        "force_no_cache": True,
        "listing_visibility": "unauth",
        "audit_non_hmac_request_keys": ["context"],
        "passthrough_request_headers": ["X-In"],
    },
}
TUNINGS = [
    {"options": {}, "default_lease_ttl": "0s", "max_lease_ttl": "0s"},
    {"options": {"tier": "", "zone": "eu"}, "description": ""},
    {"default_lease_ttl": "5h", "max_lease_ttl": "4h"},
    {"listing_visibility": "public"},
    {"listing_visibility": "", "audit_non_hmac_request_keys": [], "allowed_response_headers": "A, B"},
    {"plugin_version": "v1.0.0"},
]


def assert_same(both, method, path, body=None, only=None):
    def outcome(server):
        status, answer = server.send(method, path, body)
        data = (answer or {}).get("data") or {}
        return status, {name: value for name, value in data.items() if name in (only or data) and name not in OWN}

    theirs, ours = map(outcome, both)
    assert theirs == ours, (method, path, body)


def check_mounts(both):
    assert_same(both, "PUT", "sys/mounts/shop", MOUNT)
    for tuning in [{}, *TUNINGS]:
        assert_same(both, "PUT", "sys/mounts/shop/tune", tuning)
        for path in ("sys/mounts/shop", "sys/mounts/shop/tune"):
            assert_same(both, "GET", path)
    found = "sys/internal/ui/mounts/shop/keys/a"
    assert_same(both, "GET", found, only={"path", "type", "description", "options"})
    # Vault reports the lease that applies here, and OpenBao 0.
    assert both[1].get(found)["config"]["max_lease_ttl"] == 32 * 86400
    for size in (5, 500, 0):
        assert_same(both, "PUT", "transit/cache-config", {"size": size}, only={"status"})
        assert_same(both, "GET", "transit/cache-config")
    assert_same(both, "GET", "sys/mounts/absent")
    assert_same(both, "PUT", "sys/remount", {"from": "shop", "to": "transit"})


def check_keys(both):
    assert_same(both, "PUT", "transit/keys/mac", {"type": "hmac", "key_size": 100}, only={"key_size"})
    for period in ("1h", "59m", 3601, "1.5h", "900000h", ""):
        body = {"auto_rotate_period": period}
        assert_same(both, "PUT", "transit/keys/mac/config", body, only=body)
    for path in ("transit/hash/sha3-224", "sys/tools/hash", "sys/tools/hash/sha1"):
        assert_same(both, "PUT", path, {"input": None})


def check_signatures(both):
    theirs, ours = both
    theirs.put("keys/rsa", type="rsa-2048", exportable=True, allow_plaintext_backup=True)
    ours.put("restore", **theirs.get("backup/rsa"))
    assert ours.get("keys/rsa")["backup_info"] == theirs.get("keys/rsa")["backup_info"]
    message, salts = {"input": b64(b"release 1.0")}, ["auto", "hash", 1, 20, 222]
    for signer, made_with in itertools.product(both, salts):
        signature = signer.put("sign/rsa", **message, salt_length=made_with)["signature"]
        for salt in salts:
            assert_same(both, "PUT", "transit/verify/rsa", message | {"signature": signature, "salt_length": salt})
    assert [it.send("PUT", "transit/sign/rsa", message | {"salt_length": 223})[0] for it in both] == [500, 400]
    for bits in (224, 256, 384, 512):
        assert_same(both, "PUT", f"transit/hmac/rsa/sha3-{bits}", message)


def check_imports(both):
    """Generates a wrapping key on each side, which takes seconds."""
    for server in both:
        wrapped = wrap_for(server, os.urandom(33))
        server.put("keys/mine/import", type="hmac", ciphertext=wrapped, allow_rotation=True)
    described = {"key_size", "imported_key", "imported_key_allow_rotation"}
    assert_same(both, "GET", "transit/keys/mine", only=described)
    assert_same(both, "PUT", "transit/keys/mine/rotate", only=described)
    for side, (source, target) in enumerate((both, both[::-1])):
        source.put("keys/other/import", type="rsa-4096", public_key=target.get("wrapping_key")["public_key"])
        for kind, hash_name in (("aes256-gcm96", "SHA1"), ("ecdsa-p256", "SHA512"), ("ed25519", "SHA256")):
            name = f"{kind}-{side}"
            source.put(f"keys/{name}", type=kind, exportable=True)
            wrapped = source.get(f"byok-export/other/{name}?hash={hash_name}")["keys"]["1"]
            target.put(f"keys/{name}/import", type=kind, ciphertext=wrapped, hash_function=hash_name, exportable=True)
            part = "encryption-key" if kind.startswith("aes") else "signing-key"
            assert len({it.get(f"export/{part}/{name}")["keys"]["1"].strip() for it in both}) == 1, name


@pytest.mark.parametrize("program", [BAO, *(["vault"] if FULL else [])], ids=os.path.basename)
@pytest.mark.generates_rsa_keys
def test_settings_and_rare_parameters_have_the_same_effect(site, program):
    both = start_openbao(site, program), start_conclave(site)
    for check in (check_mounts, check_keys, check_signatures, *([check_imports] if FULL else [])):
        check(both)
