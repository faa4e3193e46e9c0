"""What nodes and offline verifiers accept from `ssh-keygen -Y sign`, and what `ssh-keygen` accepts from an export."""

import base64
import contextlib
import json

import pytest
from ssh_support import create_key
from support import Site

import conclave
from conclave import v1

NAMESPACE = "conclave-approval"
APPROVERS = {
    "ann": ["ed25519"],
    "bob": ["ecdsa"],
    "mary": ["ed25519-sk", "-O", "application=ssh:approvals"],
    "max": ["ecdsa-sk"],
}

pytestmark = pytest.mark.xdist_group("ssh_signatures")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        site = Site(tmp_path_factory.mktemp("ssh-signatures"), cleanup)
        site.cluster()
        for name, kind in APPROVERS.items():
            create_key(site, name, *kind)
            files = [f"--signing-key={name}.pub", f"--token-out={name}.token"]
            site.run("principal", "create", name, "--role=Manager@cluster", *files)

        create_key(site, "untouched", "ecdsa-sk", "-O", "no-touch-required")
        site.run("principal", "credential", "add", "max", "--signing-key=untouched.pub")
        yield site


def approvals_of(site, name):
    files = {"ca_cert": site.directory / "pki/ca.pem", "token_file": site.directory / f"{name}.token"}
    client = conclave.Client(site.environment["CONCLAVE_ADDR"], **files)
    return site.cleanup.enter_context(client).approvals


def public_line(site, key):
    return (site.directory / f"{key}.pub").read_text()


def sign(site, key, digest, *options, namespace=NAMESPACE):
    armored = site.execute("ssh-keygen", "-Y", "sign", "-f", key, "-n", namespace, *options, input=f"{digest}\n").stdout
    signature = base64.b64decode("".join(armored.splitlines()[1:-1]))
    return v1.Signature(key=base64.b64decode(public_line(site, key).split()[1]), signature=signature)


def request_deletion(site, key, **policy):
    approvals = approvals_of(site, "admin")
    site.run("key", "create", key)
    approvals.set_approval_policy(scope=f"key:{key}", preset="dual-delete", **policy)

    request = site.json("key", "delete", key, "--yes", check=False)["approval_request"]
    return approvals.get_approval(id=request["id"]).approval


@pytest.fixture(scope="module")
def executed(site):
    """A request that each kind of key has signed. Its evidence is in `bundle.json` and `export`."""
    request = request_deletion(site, "archive", signed=True, approvers=len(APPROVERS))
    for name, algorithm in zip(APPROVERS, ["sha256", "sha512"] * 2, strict=True):
        signature = sign(site, name, request.digest, "-O", f"hashalg={algorithm}")
        request = approvals_of(site, name).approve(id=request.id, signature=signature).approval
    assert request.state == "executed"

    site.run("approval", "show", request.id, "--bundle=bundle.json")
    site.run("audit", "export", "--out=export")
    (site.directory / "trusted").write_text("".join(f"{name} {public_line(site, name)}" for name in APPROVERS))
    return request


def test_a_node_refuses_a_signature_without_a_touch_or_for_another_purpose(site, executed):
    request = request_deletion(site, "payroll", security_keys=True)
    assert request.signed and request.security_keys
    create_key(site, "rsa", "rsa", "-b", "1024")
    claims_touch = sign(site, "untouched", request.digest)
    claims_touch.signature = claims_touch.signature[:-5] + b"\x01" + claims_touch.signature[-4:]

    for name, signature, problem in [
        ("max", sign(site, "untouched", request.digest), "user presence"),
        ("max", claims_touch, "does not match"),
        ("max", sign(site, "max", executed.digest), "does not match"),
        ("max", sign(site, "max", request.digest, namespace="git"), "namespace"),
        ("max", sign(site, "mary", request.digest), "not registered to you"),
        ("max", sign(site, "rsa", request.digest), "only Ed25519 and P-256"),
        ("bob", sign(site, "bob", request.digest), "from a security key"),
    ]:
        with pytest.raises(conclave.ConclaveError, match=problem):
            approvals_of(site, name).approve(id=request.id, signature=signature)

    for name, state in ("max", "open"), ("mary", "executed"):
        answer = approvals_of(site, name).approve(id=request.id, signature=sign(site, name, request.digest))
        assert answer.approval.state == state


def test_ssh_keygen_verifies_every_kind_of_signature_in_an_export(site, executed):
    records = [json.loads(line) for line in (site.directory / "export/changes.jsonl").read_text().splitlines()]
    facts = [record["about"] for record in records if (record.get("about") or {}).get("approval") == executed.id][-1]

    for name, item in zip(APPROVERS, facts["statement_signatures"].split(","), strict=True):
        armored = f"-----BEGIN SSH SIGNATURE-----\n{item.split(':ssh:')[1]}\n-----END SSH SIGNATURE-----\n"
        (site.directory / "approval.sig").write_text(armored)
        verify = ["ssh-keygen", "-Y", "verify", "-f", "trusted", "-I", name, "-n", NAMESPACE, "-s", "approval.sig"]

        site.execute(*verify, input=facts["statement_digest"] + "\n")
        assert site.execute(*verify, input="0" * 64 + "\n", check=False).returncode != 0


def test_bundles_and_exports_say_who_used_a_security_key(site, executed):
    for source in ["bundle.json"], ["export", "--approval", executed.id]:
        verified = site.json("approval", "verify", *source, "--trust=trusted")
        assert verified["signed_by"] == list(APPROVERS)
        assert verified["signed_with_security_keys"] == ["mary", "max"]


@pytest.mark.usefixtures("executed")
def test_a_trust_file_can_limit_a_key(site):
    trusted = (site.directory / "trusted").read_text()
    key = public_line(site, "max")

    for entry, result in [
        (f'max namespaces="git,{NAMESPACE}" {key}', "are valid"),
        (f"max {key[:70]}\n{key[70:]}", "are valid"),
        (f'max namespaces="git" {key}', "other namespaces"),
        (f'max namespaces="*,!{NAMESPACE}" {key}', "other namespaces"),
        (f'max valid-before="20200101" {key}', "not listed"),
        (f"@revoked {key}max {key}", "not listed"),
        (f"mary {key}", "only 3 of 4"),
    ]:
        (site.directory / "edited").write_text(trusted.replace(f"max {key}", entry))
        done = site.run("approval", "verify", "bundle.json", "--trust=edited", check=False)
        assert result in done.stdout + done.stderr, entry
