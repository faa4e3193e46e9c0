"""A KMIP client and its objects. The probes reach them through the JSON API."""

from . import https
from .cluster import Cluster
from .contents import Contents
from .front_ends import PLAINTEXT
from .probe import Request


def fill(cluster: Cluster, contents: Contents) -> None:
    """Adds an active, a revoked and a destroyed object."""

    def request(method: str, **body: object) -> Request:
        return https.native(cluster, method, body, "storage")

    cluster.admin("instance create storage")
    cluster.admin("--instance storage kmip enroll array --dir ../array")
    keys = [cluster.admin(f"--instance storage kmip create disk-{n} --ring kmip-array")["key"]["id"] for n in range(3)]
    attribute = {"name": "x-shelf", "integer": "7"}
    for key in keys:
        https.ok(cluster, request("Keys/UpdateObject", key=key, addAttribute=attribute))
        cipher = {"key": key, "mode": "CIPHER_MODE_GCM"}
        encrypted = https.ok(cluster, request("Crypto/EncryptWithObject", **cipher, data=PLAINTEXT))
        contents.requests.append(request("Crypto/DecryptWithObject", **cipher, **encrypted))
        contents.requests.append(request("Crypto/ExportObject", key=key))
    https.ok(cluster, request("Keys/UpdateObject", key=keys[1], revoke={"code": 5, "message": "replaced"}))
    cluster.admin(f"--instance storage key delete {keys[2]} --yes")
    contents.requests.append(request("Keys/LocateObjects", ring="kmip-array", attributes=[attribute]))
