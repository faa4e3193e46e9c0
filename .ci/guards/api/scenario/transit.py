"""Steps for the routes of Vault's transit API, and for a migration."""

from guards.api.cluster import Node
from guards.api.session import Session
from guards.api.shapes import pick
from guards.api.web import Web, bearer


def calls(s: Session, node: Node) -> None:
    """Calls the routes in the mount `source`, and then copies its keys."""
    if not s.offers("migrate vault"):
        return
    web = Web(s, node.api, is_api=True)
    web.headers.update(bearer(s, "dev/admin.token"))
    for path in ("sys/health", "sys/seal-status", "sys/leader", "sys/mounts/transit", "auth/token/lookup-self"):
        web.call(f"GET /v1/{path}")
    web.call("POST /v1/sys/mounts/source", {"type": "transit"})
    web.call("POST /v1/source/keys/k", {"type": "rsa-2048", "exportable": True, "allow_plaintext_backup": True})
    data = {"plaintext": "aGk=", "input": "aGk="}
    for operation in ("encrypt", "sign", "decrypt", "rewrap", "verify", "hmac", "datakey/plaintext"):
        data |= pick(web.call(f"POST /v1/source/{operation}/k", data), "data")
    for path in ("hash", "random", "keys/k/config"):
        web.call(f"POST /v1/source/{path}", data)
    for path in ("keys?list=true", "keys/k", "keys/missing", "export/signing-key/k", "backup/k", "config/keys"):
        web.call(f"GET /v1/source/{path}")
    s.ok("instance create copy")
    source = "--from https://{node} --vault-token-file dev/admin.token --vault-ca-cert dev/pki/ca.pem"
    s.ok(f"migrate vault {source} --mount source --instance copy", node=node.api)
