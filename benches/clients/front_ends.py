"""The node's CPU time for a request of another product's protocol, compared with OpenBao's for the nearest one."""

import os
from collections.abc import Iterator
from functools import partial
from typing import Any

import boto3  # type: ignore[import-untyped]
import requests
import transit
from servers import KEYS, SIZES, Row, Servers, Work, b64

SMALL = SIZES["64 B"]


def rows(servers: Servers) -> Iterator[Row]:
    baselines = transit.calls(servers.bao)
    protocols = {"transit": transit.calls(servers.node), "AWS": _aws(servers), "Key Protect": _key_protect(servers)}
    for name, baseline in baselines.items():
        for protocol, calls in protocols.items():
            if name in calls:
                yield f"{protocol} {name}", servers.node.side(calls[name]), servers.bao.side(baseline)


def _aws(servers: Servers) -> dict[str, Work]:
    servers.run(servers.program, "access-key", "create", "admin", "--out", "credentials")
    os.environ["AWS_SHARED_CREDENTIALS_FILE"] = str(servers.folder / "credentials")
    kms = boto3.client("kms", "us-east-1", endpoint_url=servers.node.url, verify=servers.node.ca)

    def create(**options: str) -> str:
        return str(kms.create_key(**options)["KeyMetadata"]["KeyId"])

    key = create()
    ciphertext = kms.encrypt(KeyId=key, Plaintext=SMALL)["CiphertextBlob"]
    signer = create(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")
    signed = {"KeyId": signer, "Message": SMALL, "SigningAlgorithm": "ECDSA_SHA_256"}
    mac_key = create(KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")
    return {
        "encrypt 64 B": partial(kms.encrypt, KeyId=key, Plaintext=SMALL),
        "decrypt 64 B": partial(kms.decrypt, CiphertextBlob=ciphertext),
        "rewrap 64 B": partial(kms.re_encrypt, CiphertextBlob=ciphertext, DestinationKeyId=key),
        "MAC 64 B": partial(kms.generate_mac, KeyId=mac_key, Message=SMALL, MacAlgorithm="HMAC_SHA_256"),
        "sign p256 64 B": partial(kms.sign, **signed),
        "verify p256 64 B": partial(kms.verify, **signed, Signature=kms.sign(**signed)["Signature"]),
        "data key": partial(kms.generate_data_key, KeyId=key, KeySpec="AES_256"),
        "random": partial(kms.generate_random, NumberOfBytes=32),
        "get key": partial(kms.describe_key, KeyId=key),
        "list keys": partial(kms.list_keys, Limit=KEYS),
        "create key": create,
    }


def _key_protect(servers: Servers) -> dict[str, Work]:
    servers.run(servers.program, "instance", "create", "ibm", "--preset", "soft-delete")
    session = requests.Session()
    session.headers.update({"authorization": f"Bearer {servers.node.token}", "bluemix-instance": "ibm"})

    def send(method: str, path: str, body: Any = None) -> Any:
        response = session.request(method, f"{servers.node.url}/api/v2/keys{path}", json=body, verify=servers.node.ca)
        assert response.ok, response.text
        return response.json()

    def create() -> str:
        return str(send("POST", "", {"resources": [{"name": "root", "extractable": False}]})["resources"][0]["id"])

    key, *_ = (create() for _ in range(KEYS))
    wrap = partial(send, "POST", f"/{key}/actions/wrap", {"plaintext": b64(SMALL)})
    wrapped = {"ciphertext": wrap()["ciphertext"]}
    return {
        "encrypt 64 B": wrap,
        "decrypt 64 B": partial(send, "POST", f"/{key}/actions/unwrap", wrapped),
        "rewrap 64 B": partial(send, "POST", f"/{key}/actions/rewrap", wrapped),
        "data key": partial(send, "POST", f"/{key}/actions/wrap", {}),
        "get key": partial(send, "GET", f"/{key}/metadata"),
        "list keys": partial(send, "GET", f"?limit={KEYS}"),
        "create key": create,
    }
