"""Requests under the preset `dual-control`, which a setup plan has set."""

from . import https
from .cluster import Cluster
from .front_ends import PLAINTEXT
from .setup_plan import login


def use_and_remove(cluster: Cluster) -> None:
    """Approves an onboarding and a KMIP migration. Then removes the policy, because the tests act as one person."""
    cluster.admin("principal create joiner --role Viewer --token-out ../joiner.token --reason HR-1", code=4)
    _approve(cluster)

    cluster.admin("key-ring create migrating")
    cluster.admin("kmip enroll migrant --ring migrating --dir ../migrant", code=4)
    _approve(cluster)

    body = {"identifier": "1", "object": {"ring": "migrating", "material": PLAINTEXT}, "furtherImports": 5}
    https.send(cluster, https.native(cluster, "Keys/ImportObject", body))
    _approve(cluster)

    cluster.admin("policy remove cluster --yes", code=4)
    _approve(cluster)


def _approve(cluster: Cluster) -> None:
    [request] = cluster.admin("approval list --state open")["requests"]
    cluster.ok(f"{login('bea')} approval approve {request['id']} --yes")
