"""The commands that errors and results suggest can be pasted, and ask for the least access that works."""

import re
import shlex
import subprocess
import time
import uuid

import pytest
from support import Site, wait

PAY = "key:shop/pay"
REPLACE = ["--replace", "--accept=wider-access"]
# A command, and the role, the scope and the only action that it needs.
LEAST_ACCESS = [
    ("encrypt pay plain --instance shop", "Encrypter", PAY, None),
    ("key rotate shop/pay", "Rotator", PAY, None),
    ("key history pay --instance shop", "Viewer", PAY, None),
    ("key update pay --description new --instance shop", "Manager", PAY, "UpdateKey"),
    ("key update pay --rotate-every 30d --instance shop", "Manager", PAY, "SetKeyPolicy"),
    ("key create new --instance shop", "Writer", "ring:shop/default", "CreateKey"),
    ("key list --instance shop", "Viewer", "instance:shop", None),
    ("key-ring create team --instance shop", "Manager", "instance:shop", "ManageRings"),
    ("principal list", "Auditor", "cluster", "ListAccess"),
    ("audit list --key shop/pay", "Auditor", "cluster", "ReadAudit"),
    ("audit list --instance shop", "Auditor", "cluster", "ReadAudit"),
]


@pytest.fixture(scope="module")
def kms(shared_site):
    shared_site.cluster()
    shared_site.run("instance", "create", "shop")
    (shared_site.directory / "plain").write_text("salary")

    for key in ("pay", "orders"):
        shared_site.run("key", "create", key, "--instance", "shop")
        shared_site.run("encrypt", key, "plain", "--instance", "shop", "--out", f"{key}.enc")
    return shared_site


def run_as(kms: Site, name: str, command: str) -> subprocess.CompletedProcess[str]:
    return kms.run("--token-file", f"{name}.token", *command.split(), check=False)


def suggested(output: str) -> list[str]:
    [command] = re.findall(r": conclave ([^;#\n]*)", output)
    return shlex.split(command)


def follow_advice(kms: Site, name: str, command: str) -> str:
    """Runs the command that a refusal suggests as `admin`, checks that it has helped, and returns it."""
    remedy = suggested(run_as(kms, name, command).stderr)
    kms.run(*remedy)

    again = run_as(kms, name, command)
    assert again.returncode == 0, again.stderr
    return " ".join(remedy)


def test_a_denial_suggests_the_least_binding_that_works(kms: Site) -> None:
    kms.principal("newcomer", "cluster")

    for command, role, scope, only in LEAST_ACCESS:
        binding = f"{role} --principal newcomer --scope {scope}"
        assert follow_advice(kms, "newcomer", command) == f"role bind {binding}" + (f" --only {only}" if only else "")
        kms.run("role", "unbind", *binding.split())


def test_a_denied_decryption_suggests_only_the_key_of_the_ciphertext(kms: Site) -> None:
    kms.principal("checkout", "instance:shop", "Encrypter")

    assert follow_advice(kms, "checkout", "decrypt pay.enc").endswith(f"Decrypter --principal checkout --scope {PAY}")
    assert "PERMISSION_DENIED" in run_as(kms, "checkout", "decrypt orders.enc").stderr


def test_a_denial_reveals_neither_the_name_nor_the_existence_of_a_key(kms: Site) -> None:
    kms.principal("outsider", "cluster")
    key_id = kms.json("key", "show", "pay", "--instance", "shop")["key"]["id"]

    for command in ("decrypt pay.enc", f"key show {key_id}"):
        error = run_as(kms, "outsider", f"-o json {command}").stdout
        assert f"--scope key:{key_id}" in error and "pay" not in error and "shop" not in error

    existing = run_as(kms, "outsider", "key show pay --instance shop").stderr
    missing = run_as(kms, "outsider", "key show nokey --instance nowhere").stderr
    assert existing.replace("shop/pay", "nowhere/nokey") == missing


def test_a_suggested_binding_keeps_the_actions_and_limits_of_the_present_one(kms: Site) -> None:
    kms.principal("oncall", "cluster")
    follow_advice(kms, "oncall", "key disable shop/pay --yes")
    assert follow_advice(kms, "oncall", "key enable shop/pay").endswith("--only EnableKey,DisableKey")

    kms.run("role", "bind", "Manager", "--principal=oncall", "--scope", PAY, "--expires=2090-01-01")
    follow_advice(kms, "oncall", "key update shop/pay --description later")
    assert kms.json("role", "list", "--principal=oncall")["bindings"][0]["until"].startswith("2090")

    kms.run(
        "role",
        "bind",
        "Manager",
        "--principal=oncall",
        "--scope",
        PAY,
        "--only=Encrypt",
        "--context=tenant=a",
        *REPLACE,
    )
    assert "conclave" not in run_as(kms, "oncall", "key disable shop/pay --yes").stderr


def test_suggested_commands_keep_the_typed_options(kms: Site) -> None:
    kms.principal("mary", "cluster", "Manager").rename(kms.directory / "mary's token")
    bare = {name: value for name, value in kms.environment.items() if not name.startswith("CONCLAVE_")}
    place = ["--addr", kms.environment["CONCLAVE_ADDR"], "--ca-cert", "pki/ca.pem"]
    typed = [*place, "--instance", "shop", "--token-file", "mary's token"]

    for source in ("result", "error"):
        outputs = {"result": kms.run("key", "disable", "orders", "--yes", *typed, env=bare).stdout}
        outputs["error"] = kms.run("encrypt", "orders", "plain", *typed, env=bare, check=False).stderr
        kms.run(*suggested(outputs[source]), env=bare)
        kms.run("encrypt", "orders", "plain", *typed, env=bare)

    denied = kms.run("audit", "list", *typed, env=bare, check=False).stderr
    assert suggested(denied) == [
        *place,
        "role",
        "bind",
        "Auditor",
        "--principal",
        "mary",
        "--scope",
        "cluster",
        "--only",
        "ReadAudit",
    ]

    kms.run("key", "update", "orders", "--description", "run: conclave key list", *typed)
    assert "run: conclave key list\n" in kms.run("key", "show", "orders", *typed).stdout


def test_suggested_commands_override_the_instance_of_the_environment(kms: Site) -> None:
    inherited = kms.environment | {"CONCLAVE_INSTANCE": "default"}

    for key in (["shop/orders"], ["orders", "--instance", "shop"]):
        disabled = kms.run("key", "disable", *key, "--yes", env=inherited)
        kms.run(*suggested(disabled.stdout), env=inherited)
        kms.run("encrypt", "shop/orders", "plain")


def test_a_denial_says_that_a_role_in_the_instance_is_not_enough(kms: Site) -> None:
    kms.principal("tenant", "instance:shop", "Auditor", "Manager")

    for command in ("audit export --out records", "issuer list"):
        assert "such a role on the whole cluster" in run_as(kms, "tenant", command).stderr


def test_a_suggested_command_finds_its_key_while_another_instance_is_selected(kms: Site) -> None:
    in_shop = kms.environment | {"CONCLAVE_INSTANCE": "shop"}
    kms.run("key", "create", "pay")

    deleted = kms.run("key", "delete", "pay", "--yes").stdout
    cancelled = kms.run(*suggested(deleted), env=in_shop).stdout
    assert "deletion of key default/pay" in cancelled

    refused = kms.run("encrypt", "pay", "plain", check=False).stderr
    assert suggested(refused) == suggested(cancelled)
    kms.run(*suggested(refused), env=in_shop)
    kms.run("encrypt", "pay", "plain")


def test_the_calendar_renews_a_binding_for_its_own_lifetime_from_any_instance(kms: Site) -> None:
    def item(kind: str) -> dict:
        def find() -> list[dict]:
            items = kms.json("operator", "upcoming")["items"]
            return [found for found in items if found["kind"] == kind and "lease" in found["subject"]]

        return wait(f"the calendar has {kind}", find)[0]

    kms.run("key", "create", "shop/lease", "--expires=20d")
    kms.run("role", "bind", "Decrypter", "--group=guests", "--scope=key:shop/lease", "--expires=1d")
    binding = item("role_binding")
    assert binding["subject"].endswith("key:shop/lease") and not binding["warning"]
    assert binding["next"].endswith("--expires 1d  # or let it expire")

    for found in (binding, item("key_expiry")):
        kms.run(*suggested(f": {found['next']}"), env=kms.environment | {"CONCLAVE_INSTANCE": "default"})
    assert item("role_binding")["next"] == binding["next"]


def test_a_retry_is_told_the_expiry_that_the_first_run_has_sent(kms: Site) -> None:
    def run(command: str, request: str, expires: str) -> subprocess.CompletedProcess[str]:
        words = command.format(uuid.uuid4()).split()
        return kms.run(*words, "--request-id", request, "--expires", expires, "-o", "json", check=False)

    for command, expires in [
        ("role bind Viewer --group retried --scope cluster", "90d"),
        ("key create retried", "in 90d"),
    ]:
        request = str(uuid.uuid4())
        sent = re.search(r"needs --expires (\S+)", run(command, request, expires).stderr)[1]
        second = int(time.time())
        wait("the next second", lambda second=second: int(time.time()) > second)
        assert "if this is a retry" in run(command, request, expires).stdout

        repeated = run(command, request, sent)
        assert "REQUEST_ID_REUSED" not in repeated.stdout and "needs --expires" not in repeated.stderr
        assert '"replayed":true' in repeated.stdout

    # A credential's date is sent as it is.
    end = time.strftime("%Y-%m-%d", time.gmtime(time.time() + 30 * 86_400))
    request = str(uuid.uuid4())
    run("token create admin --token-out {}", request, end)
    second = int(time.time())
    wait("the next second", lambda: int(time.time()) > second)
    assert "shown only once" in run("token create admin --token-out {}", request, end).stdout


def test_a_usage_error_shows_what_to_type(kms: Site) -> None:
    for guess, example in [
        ("role unbind app encrypter --key pay", "conclave role unbind Decrypter --principal app --scope key:"),
        ("role grant app encrypter", "conclave role bind Decrypter --principal app --scope key:"),
        ("key version list", "conclave key version list orders"),
        ("key delete shop/pay", "run the same command again with --yes"),
    ]:
        assert example in kms.run(*guess.split(), stdin=subprocess.DEVNULL, check=False).stderr


def test_a_manager_and_an_administrator_enroll_a_client_in_turn(kms: Site) -> None:
    kms.principal("max", "instance:shop", "Manager")
    kms.principal("ada", "cluster", "Administrator")
    enroll = "kmip enroll mysql --instance shop"

    to_manager = run_as(kms, "max", enroll).stderr
    to_administrator = run_as(kms, "ada", enroll).stderr
    assert "then an Administrator runs this command" in to_manager
    assert "a Manager of the instance runs" in to_administrator
    assert suggested(to_manager) == suggested(to_administrator)

    kms.run("--token-file", "max.token", *suggested(to_manager))
    assert "next: an Administrator runs this command" in run_as(kms, "max", enroll).stderr
    assert "shop/kmip-mysql" in run_as(kms, "ada", enroll).stdout
