"""KMIP objects with earlier identifiers, dates, replacements, moved names and acknowledged deletions."""

from datetime import timedelta

from . import https
from .cluster import ADMIN, Cluster
from .contents import Contents, from_now
from .front_ends import PLAINTEXT
from .probe import Probe

RING = "kmip-array"
# A replacement takes over the names only if it has the same type.
SYMMETRIC_KEY = {"name": "Object Type", "text": "Symmetric Key", "format": 5, "fixed": True}


def fill(cluster: Cluster, contents: Contents) -> None:
    """Needs the client of `objects.fill`, whose destroyed object stays unacknowledged."""

    def call(method: str, **body: object) -> str:
        return str(https.ok(cluster, https.native(cluster, f"Keys/{method}", body, "storage"))["keyId"])

    earlier = {"identifier": "44", "createdAt": "2020-01-01T00:00:00Z"}
    imported = call("ImportObject", object={"ring": RING, "material": PLAINTEXT}, **earlier)

    dated = cluster.admin(f"--instance storage kmip create tape --ring {RING}")["key"]["id"]
    call("UpdateObject", key=dated, protectUntil=from_now(timedelta(days=400)))
    dates = {"activeUntil": from_now(timedelta(days=500))}
    source = {"key": dated, "randomBytes": 32}
    replacement = call("CreateObject", ring=RING, replacement=source, dates=dates, attributes=[SYMMETRIC_KEY])
    cluster.admin(f"--instance storage kmip name move --from {replacement} --to {imported} tape --yes")

    retired = cluster.admin(f"--instance storage kmip create retired --ring {RING}")["key"]["id"]
    cluster.admin(f"--instance storage key delete {retired} --yes")
    cluster.admin(f"kmip acknowledge {retired} --yes")

    contents.probes.append(Probe(f"{ADMIN} --instance storage kmip list --deleted"))
    contents.requests.append(https.native(cluster, "Keys/LocateObjects", {"ring": RING}, "storage"))
