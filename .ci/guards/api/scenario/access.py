"""Steps for principals, roles, credentials and approvals."""

import base64
import json

from guards.api.cluster import Node
from guards.api.process import output
from guards.api.scenario.keys import FUTURE
from guards.api.session import Session
from guards.api.shapes import pick
from guards.api.web import Web

# `role check` and `policy set` take these names, which `--help` does not list.
ACTIONS = """
    BindRole CancelDeletion CreateInstance CreateKey Decrypt DeleteInstance DeleteKey DisableKey EnableKey Encrypt
    GetHistory GetInstance GetKey ListAccess ListKeys ManageAliases ManagePrincipals ManageRings PurgeKey Random
    RegisterResource RestoreKey RotateKey Seal SetDeletionFloor SetInstancePolicy SetKeyPolicy Status UpdateKey
    ExportKey ManageMembers ReadAudit ReadErasure Rewrap SetApprovalPolicy Sign SyncKey Verify
"""
ED25519_KEY_BYTES = 32
SSH_ED25519_PREFIX = b"\0\0\0\x0bssh-ed25519\0\0\0\x20"


def principals(s: Session) -> None:
    """Creates the Managers `mary` and `max` and the Operator `olga`, each with a token."""
    for name, role in (("mary", "Manager"), ("max", "Manager"), ("olga", "Operator")):
        s.ok(f"principal create {name}")
        s.ok(f"role bind {role} --principal {name} --scope cluster")
        s.ok(f"token create {name} --expires 90d --token-out {name}.token")
    s.ok("pki issue --dir dev/pki --principal app")
    s.ok("principal create app --cert-san conclave://dev/principal/app")
    s.ok("principal update app --email app@example.org")
    s.ok("principal update app --add-group services")

    s.ok("principal prepare nora --token-out nora.token --out nora.json")
    s.ok("principal create nora --credentials nora.json --role Viewer@instance:default")
    s.ok("principal create batch --role Reader@key:demo --token-out batch.token")
    s.ok("principal update batch --add-group jobs")
    s.ok("principal update batch --home-ring billing")

    s.ok("principal update app --home-ring billing")
    s.ok("principal update app --no-home-ring")
    s.ok(f"role bind Reader --group services --scope ring:billing --expires {FUTURE}")
    s.ok("role bind Writer --principal app --scope key:demo")
    s.ok("role bind Auditor --principal app --scope instance:shop")
    s.ok("role check app Encrypt orders")
    s.fails("exit 1", "role check app DeleteKey orders")
    for action in ACTIONS.split():
        s.step(f"role check mary {action}", {}, label=f"role check mary {action}", expected=None)
    s.ok("role list")
    s.ok("role list --principal app")
    s.ok("whoami")

    invitation = s.ok("login --invite")
    s.ok(
        "login {address} --ca-fingerprint {ca} --profile saved --token-file {token}",
        address=invitation["addresses"][0],
        ca=invitation["ca_fingerprints"][0],
        token=s.variables["CONCLAVE_TOKEN_FILE"],
    )
    for option in ("--list", "--switch saved", "--logout", "--remove saved"):
        s.ok(f"login {option}")

    s.ok("kmip enroll mysql")
    created = s.ok("kmip create master-key --ring kmip-mysql")
    s.ok("kmip reinstate {key}", key=created["key"]["id"])

    s.ok("kmip name add {key} spare", key=created["key"]["id"])
    other = s.ok("kmip create other-key --ring kmip-mysql")["key"]["id"]
    s.ok("kmip name move --from {key} --to {other} spare", key=created["key"]["id"], other=other)
    s.ok("kmip name remove {key} spare", key=other)
    s.ok("kmip list --duplicates")

    retired = s.ok("kmip create retired-key --ring kmip-mysql")["key"]["id"]
    s.ok("key delete {key} --yes --force", key=retired)
    s.ok("kmip list --deleted")
    s.ok("kmip acknowledge {key}", key=retired)

    s.ok("role suggest app")

    # Without the option, `app` counts as a standby and the suggestion has no changes to compare.
    s.ok("role suggest app --recent-only")

    s.fails("NOT_FOUND", "role unbind aws-grant:5f0c2a9e-7b1d-8c3f-9a64-2e8d1b7c4a50 --key orders")
    s.fails("SAME_PRINCIPAL", "role bind Operator --principal admin")
    token = pick(s.ok("token create app --token-out app.token"), "token.id")
    s.ok("token create app --bind-cert dev/pki/app.pem --token-out bound.token")
    s.fails("PERMISSION_DENIED", "key disable orders --yes --token-file app.token")
    s.fails("LOCAL_FILE", "key list --token-file missing")
    s.ok("token renew --token-file purger.token --token-out renewed.token")
    s.ok("token revoke {token}", token=token)
    s.fails("UNAUTHENTICATED", "key list --token-file app.token")
    s.ok("token list app")
    s.ok("principal show app")
    s.ok("principal list")
    s.ok("role unbind Reader --group services --scope ring:billing")
    s.ok("principal update app --remove-group services")

    s.ok("principal suspend app")
    s.ok("principal resume app")
    s.ok("principal disable app")


def credentials(s: Session) -> None:
    """Adds an issuer, and gives `mary` and `max` signing keys that the file `trusted` lists."""
    trusted = []
    for name in ("mary", "max"):
        public = generate_key(s, name)
        trusted.append(f"{name} ssh-ed25519 {base64.b64encode(SSH_ED25519_PREFIX + public).decode()}\n")
        s.ok(f"principal credential add {name} --signing-key {name}.pub")
    (s.work / "trusted").write_text("".join(trusted))
    coordinate = base64.urlsafe_b64encode(generate_key(s, "issuer")).decode().rstrip("=")
    jwk = {"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": coordinate}
    (s.work / "jwks.json").write_text(json.dumps({"keys": [jwk]}))
    # With --jwks-file the nodes never contact the URL.
    s.ok("issuer add sso --url https://localhost/sso --jwks-file jwks.json --audience kms --algorithm EdDSA")
    s.ok("issuer list")
    s.ok("principal create robot")
    credential = pick(s.ok("principal credential add robot --jwt-sub sso:robot"), "principal.credentials.0.id")
    s.ok("principal show max")
    s.ok("principal credential revoke {credential}", credential=credential)
    s.ok("issuer remove sso")


def login_settings(s: Session, node: Node) -> None:
    """Reads the document from which `conclave login` learns the cluster's issuers."""
    client = "--login-client-id laptop --login-scope groups"
    s.ok(f"issuer add people --url https://localhost/people --jwks-file jwks.json {client}")
    Web(s, node.api, is_api=True).call("GET /.well-known/conclave-login", headers={"authorization": ""})
    s.ok("issuer remove people")


def generate_key(s: Session, name: str) -> bytes:
    """Writes an Ed25519 key pair to `NAME.key` and `NAME.pub`, and returns the raw public key."""
    output(["openssl", "genpkey", "-algorithm", "ed25519", "-out", f"{name}.key"], s.work)
    pem = output(["openssl", "pkey", "-in", f"{name}.key", "-pubout"], s.work)
    (s.work / f"{name}.pub").write_text(pem)
    return base64.b64decode(pem.splitlines()[1])[-ED25519_KEY_BYTES:]


def approvals(s: Session) -> None:
    """Approves, rejects and withdraws requests."""

    def request(step: str) -> object:
        return pick(s.fails("exit 4", step), "approval_request.id")

    s.ok("instance create guarded")
    s.ok("policy set instance:guarded --preset dual-delete --yes")
    s.ok("policy list instance:guarded")
    s.ok("policy list")

    s.ok("token create mary --token-out mary-2.token")
    s.ok("policy list --unaccepted instance:guarded")
    s.ok("approval approve {id} --token-file max.token", id=request("policy accept instance:guarded mary"))
    s.ok("approval approve {id} --token-file max.token", id=request("policy remove instance:guarded"))
    s.ok("approval approve {id} --token-file max.token", id=request("instance close guarded --yes"))
    s.ok("instance show guarded")
    s.ok("instance reopen guarded")
    s.ok("key create letters")
    s.ok("key update letters --dual-auth --yes")
    s.ok("approval reject {id} --token-file max.token", id=request("key delete letters --yes"))
    withdrawn = request("key delete letters --yes")
    s.ok("approval withdraw {id}", id=withdrawn)
    s.fails("APPROVAL_DENIED", "approval approve {id} --token-file max.token", id=withdrawn)
    s.ok("approval approve {id} --token-file max.token", id=request("key delete letters --yes"))
    s.ok("key create contracts")
    s.ok("policy set key:contracts --operations DeleteKey --approvers 2 --role Manager --ttl 2d --signed --yes")
    signed = request("key delete contracts --yes")
    s.ok("approval approve {id} --sign-key max.key --token-file max.token", id=signed)
    s.ok("approval show {id}", id=signed)
    s.ok("approval approve {id} --sign-key mary.key --token-file mary.token", id=signed)
    s.ok("approval show {id} --bundle bundle.json", id=signed)
    s.ok("approval verify bundle.json --trust trusted")

    s.ok("audit export --out approved --since 1h")
    s.ok("approval verify approved --approval {id} --trust trusted", id=signed)

    s.ok("key create receipts")
    s.ok("key update receipts --dual-auth --yes")
    explained = request("key delete receipts --yes --reason CHG-7")
    s.ok("approval approve {id} --yes --token-file max.token", id=explained)

    s.ok("instance create retrofitted")
    s.ok("policy set instance:retrofitted --preset dual-delete --existing-keys --yes")
    s.ok("approval list")


def bulk_request(s: Session) -> None:
    """Opens and withdraws one request for two keys."""
    for name in ("batch-1", "batch-2"):
        s.ok(f"key create {name} --label batch=yes")
        s.ok(f"policy set key:{name} --operations DisableKey --approvers 2 --yes")

    request = pick(s.fails("exit 4", "key disable --label batch=yes --limit 2 --yes"), "waiting.0.approval")
    s.ok("approval show {id}", id=request)
    s.ok("approval withdraw {id}", id=request)


def manifest(s: Session) -> None:
    """Compares and applies a manifest."""
    (s.work / "manifest.toml").write_text('[[instance]]\nname = "described"\n[[key]]\nname = "described/orders"\n')
    s.step("manifest diff manifest.toml", {}, "manifest diff (with drift)", expected="exit 5")
    s.ok("manifest apply manifest.toml")
    s.ok("manifest diff manifest.toml")
    s.ok("manifest export --instance described")
