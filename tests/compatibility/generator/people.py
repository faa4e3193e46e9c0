"""Onboarded and suspended principals, and an issuer for `conclave login`."""

from .cluster import Cluster
from .extensions import RECEIVER_PORT


def fill(cluster: Cluster) -> None:
    """Needs the JWK set of `extensions.fill`. The probes of all listings and tokens cover this data."""
    cluster.ok("principal prepare nora --token-out tokens/nora --out ../nora.json")
    access = "--role Reader@key:orders --group billing --home-ring archive"
    cluster.admin(f"principal create nora --credentials ../nora.json {access} --expires 300d")
    cluster.admin("principal suspend nora")
    cluster.admin("principal resume nora")

    cluster.admin("principal create suspect --role Reader@key:orders --token-out tokens/suspect --expires 300d")

    issuer = f"--url https://{cluster.ip(1)}:{RECEIVER_PORT}/people --jwks-file ../jwks.json"
    cluster.admin(f"issuer add people {issuer} --login-client-id laptop --login-scope groups")


def suspend(cluster: Cluster) -> None:
    """Runs after the backup, so that a restore must take the suspension from the ledger."""
    cluster.admin("principal suspend suspect --reason INC-4")
