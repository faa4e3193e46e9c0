"""The command line and the Python SDK need no more than the action of each call."""

import hashlib
import subprocess
from typing import Any

import pytest
from support import Site

import conclave
from conclave import errors, v1

OWN, OTHER = '{"tenant":"a"}', '{"tenant":"b"}'
ROLES = {
    "Encrypt": "Encrypter",
    "Decrypt": "Decrypter",
    "Rewrap": "Rewrapper",
    "Sign": "Signer",
    "Verify": "Verifier",
    "RotateKey": "Rotator",
}
# Each command, and the actions that it needs. `large` exceeds the size of a request.
COMMANDS = {
    f"encrypt orders small --aad {OWN}": {"Encrypt"},
    f"encrypt orders large --aad {OWN} --out result": {"Encrypt"},
    f"decrypt small.enc --aad {OWN} --key orders": {"Decrypt"},
    f"decrypt large.enc --aad {OWN} --out result": {"Decrypt"},
    f"rewrap small.enc --aad {OWN}": {"Rewrap"},
    f"rewrap large.enc --aad {OWN} --out result": {"Decrypt", "Encrypt"},
    "sign releases small": {"Sign"},
    "sign releases large --hash sha384": {"Sign"},
    "mac tags small": {"Sign"},
    "verify releases small.sig small": {"Verify"},
    "verify releases large.sig large": {"Verify"},
    "verify tags small.mac small": {"Verify"},
    "key public-key releases": {"Verify"},
    "key rotate orders": {"RotateKey"},
}


def client_of(site: Site, name: str) -> conclave.Client:
    files = {"ca_cert": site.directory / "pki/ca.pem", "token_file": site.directory / f"{name}.token"}
    return site.cleanup.enter_context(conclave.Client(site.environment["CONCLAVE_ADDR"], **files))


def add_principal(site: Site, name: str, role: str, **restriction: Any) -> None:
    site.run("principal", "create", name)
    site.run("token", "create", name, "--token-out", f"{name}.token")
    client_of(site, "admin").bind_role(role, principal=name, scope="instance:default", **restriction)


def run_as(site: Site, name: str, command: str) -> subprocess.CompletedProcess[str]:
    environment = site.environment | {"CONCLAVE_TOKEN_FILE": f"{name}.token"}
    return site.run(*command.split(), env=environment, check=False)


def test_the_sdk_binds_a_narrowed_role_reads_it_back_and_is_refused(site: Site) -> None:
    site.cluster()
    add_principal(site, "app", "Reader", only="Encrypt", context={"tenant": ["a", "c"]})
    admin, app = client_of(site, "admin"), client_of(site, "app")
    for empty in ({"only": []}, {"context": {}}, {"only": ["Encrypt"], "context": {"tenant": []}}):
        with pytest.raises(ValueError, match="would restrict nothing"):
            admin.bind_role("Reader", principal="app", scope="instance:default", **empty)
    [binding] = [it for it in admin.access.list_bindings().bindings if it.subject == "principal:app"]
    pairs = [v1.ContextPair(name="tenant", value=value) for value in "ac"]
    assert (binding.role, binding.restriction) == ("Reader", v1.Restriction(actions=["Encrypt"], context=pairs))

    ciphertext = app.encrypt("orders", b"secret", OWN.encode())
    assert admin.decrypt(ciphertext, OWN.encode()) == b"secret"
    with pytest.raises(errors.PermissionDeniedError) as denied:
        app.decrypt(ciphertext, OWN.encode())
    assert denied.value.details["action"] == "Decrypt"
    with pytest.raises(errors.PermissionDeniedError) as denied:
        app.encrypt_file("orders", site.directory / "pki/ca.pem", site.directory / "result", OTHER.encode())
    assert denied.value.details["condition"] == '"tenant"="a"|"c"'
    app.encrypt_file("orders", site.directory / "pki/ca.pem", site.directory / "result", OWN.encode())


def test_each_command_needs_only_its_action(site: Site) -> None:
    site.cluster()
    site.run("key", "create", "releases", "--algorithm", "ecdsa-p384")
    site.run("key", "create", "tags", "--algorithm", "hmac-sha256")
    for name, content in (("small", b"hello"), ("large", hashlib.shake_128().digest(600_000))):
        (site.directory / name).write_bytes(content)
        site.run("encrypt", "orders", name, "--aad", OWN, "--out", f"{name}.enc")
        site.run("sign", "releases", name, "--out", f"{name}.sig")
    site.run("mac", "tags", "small", "--out", "small.mac")
    callers = {"both": {"Decrypt", "Encrypt"}}
    add_principal(site, "both", "Reader", only=["Decrypt", "Encrypt"], context={"tenant": "a"})
    for action, role in ROLES.items():
        add_principal(site, role.lower(), role)
        add_principal(site, f"only-{action.lower()}", "Writer", only=action)
        callers |= {role.lower(): {action}, f"only-{action.lower()}": {action}}

    for command, needs in COMMANDS.items():
        # The Rust tests of the protocols try all pairs, so one caller without the action is enough here.
        permitted = [name for name, actions in callers.items() if needs <= actions]
        for name in permitted:
            done = run_as(site, name, command)
            assert done.returncode == 0, (name, command, done.stderr)
        refused = run_as(site, "only-verify" if needs == {"Rewrap"} else "only-rewrap", command)
        assert refused.returncode != 0 and any(f"the action {it}" in refused.stderr for it in needs), refused

    assert "NOT valid" in run_as(site, "only-verify", "verify releases large.sig small").stdout
    assert "--hash" in run_as(site, "only-sign", "sign releases large").stderr
    assert '"tenant"="a"' in run_as(site, "both", f"encrypt orders large --aad {OTHER} --out result").stderr
