"""Terraform's whole life cycle works with the unmodified AWS and Vault providers.

The full run uses OpenTofu with the configurations in `terraform/`. Every run replays their recorded requests.
With `UPDATE_RECORDINGS=1`, the full run writes new recordings, and the default run updates their responses.
"""

import json
import os
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from aws_support import ACCOUNT, Aws
from support import FULL
from terraform_recording import Player, Recorder, load, requests_of, save
from terraform_support import Tofu, exercised_attributes, type_of
from vault_support import Server, b64, client_environment, start_conclave

CONFIGURATIONS = Path(__file__).parent / "terraform"
UPDATE = os.environ.get("UPDATE_RECORDINGS") == "1"

# The attributes that no configuration here changes or sets, and why.
LEFT_OUT = {
    "aws": {
        "aws_kms_key.custom_key_store_id": "Conclave has no custom key stores",
        "aws_kms_key.xks_key_id": "Conclave has no custom key stores",
        "aws_kms_ciphertext.plaintext_wo": "changed, but never in the state; a data source checks its value",
    },
    "vault": {
        "vault_mount.type": "transit is the only secrets engine",
        "vault_mount.plugin_version": "Conclave has no plugins",
        "vault_mount.identity_token_key": "the provider sends it only to Vault Enterprise",
        "vault_transit_secret_backend_key.hybrid_key_type_ec": "Conclave has no hybrid keys",
        "vault_transit_secret_backend_key.hybrid_key_type_pqc": "Conclave has no hybrid keys",
        "vault_transit_secret_backend_key.managed_key_id": "Conclave has no managed keys",
        "vault_transit_secret_backend_key.managed_key_name": "Conclave has no managed keys",
        "data.vault_transit_sign.signature_context": "Conclave has no Ed25519ctx or Ed25519ph",
        "data.vault_transit_verify.signature_context": "Conclave has no Ed25519ctx or Ed25519ph",
        "data.vault_transit_verify.cmac": "Conclave has no CMAC",
        "data.vault_transit_verify.mac_length": "Conclave has no CMAC",
    },
}
# The attributes that the providers never read from a server, so that no import can find them.
UNREAD = {
    "aws_kms_key": "bypass_policy_lockout_safety_check, deletion_window_in_days, timeouts",
    "aws_kms_external_key": (
        "bypass_policy_lockout_safety_check, deletion_window_in_days, key_material_base64, key_spec"
    ),
    "aws_kms_key_policy": "bypass_policy_lockout_safety_check",
    "aws_kms_grant": "grant_creation_tokens, retire_on_delete",
    "vault_transit_secret_backend_key": "parameter_set",
}


def start_aws(site):
    aws = Aws(site)
    for name in ("billing", "shop"):
        site.run("principal", "create", name)
    return aws


def open_configuration(site, provider, environment):
    files = {path.name: path.read_text() for path in (CONFIGURATIONS / provider).glob("*.tf")}
    return Tofu(site, provider, environment, files)


def run_life_cycle(provider, tofu, recorder, import_id, first, prepare_change):
    """`first` has the variables of the first configuration, and `prepare_change` returns those of the changed one."""
    recorder.start_step("create")
    tofu.apply(**first)
    recorder.start_step("plan after create")
    tofu.assert_empty_plan(**first)
    before = tofu.instances()

    recorder.start_step("change")
    changed = {"changed": True} | prepare_change()
    tofu.apply(**changed)
    recorder.start_step("plan after change")
    tofu.assert_empty_plan(**changed)
    after = tofu.instances()
    configurable = tofu.configurable_attributes(set(map(type_of, after)))
    assert configurable - exercised_attributes(before, after) == LEFT_OUT[provider].keys()

    recorder.start_step("import")
    tofu.import_into_new_state(import_id, UNREAD, **changed)

    recorder.start_step("destroy")
    state = json.loads(tofu.state_file.read_text())
    tofu.destroy(**changed)

    # With the old state, the provider must also notice that everything is gone. It would look for a grant for minutes.
    recorder.start_step("create again")
    state["resources"] = [it for it in state["resources"] if it["type"] not in ("aws_kms_grant", "aws_kms_ciphertext")]
    tofu.state_file.write_text(json.dumps(state))
    count = sum(not address.startswith("data.") for address in before)
    assert f"Resources: {count} added, 0 changed, 0 destroyed." in (output := tofu.apply().stdout), output
    recorder.start_step("plan after create again")
    tofu.assert_empty_plan()


def run_aws(site):
    aws, recorder = start_aws(site), Recorder(site)
    # The last variable catches every other service.
    endpoints = dict.fromkeys(["AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"], recorder.url)
    tofu = open_configuration(site, "aws", aws.environment() | endpoints)

    def valid_for(days):
        return {"valid_to": f"{datetime.now(UTC) + timedelta(days):%Y-%m-%dT%H:%M:%SZ}"}

    run_life_cycle("aws", tofu, recorder, lambda it: f"{it['id']}@{it['region']}", valid_for(30), lambda: valid_for(60))

    exchanges = recorder.start_step("a 51st tag")
    assert tofu.apply(too_many_tags=True, check=False).stderr.count("TagException") == 2
    # Neither the SDK nor the provider has retried.
    assert sorted(it.line.split()[-1] for it in exchanges if it.status != 200) == ["CreateKey", "TagResource"]
    return recorder.steps


def run_vault(site):
    token = start_conclave(site).token
    recorder = Recorder(site, token)
    vault = Server(site.host, recorder.port, token, site.directory / "pki/ca.pem")

    def rotate_and_make_hmac():
        """The provider has no resource for either."""
        assert vault.send("PUT", "shop/keys/orders/rotate")[0] == 200
        return {"hmac": vault.send("PUT", "shop/hmac/orders", {"input": b64(b"release 1.0")})[1]["data"]["hmac"]}

    tofu = open_configuration(site, "vault", client_environment(site, vault))
    run_life_cycle("vault", tofu, recorder, lambda it: it["id"], {}, rotate_and_make_hmac)
    return recorder.steps


@pytest.mark.generates_rsa_keys
@pytest.mark.parametrize("provider", ["aws", "vault"])
def test_the_recorded_requests_get_the_recorded_responses(site, provider):
    if provider == "aws":
        player = Player(site, access_key=start_aws(site).credentials)
    else:
        player = Player(site, token=start_conclave(site).token)
    path = CONFIGURATIONS / provider / "recording.jsonl"
    steps = load(path)
    for step, exchanges in steps.items():
        assert exchanges, step
        for at, recorded in enumerate(exchanges):
            exchanges[at] = player.play(recorded)
            assert UPDATE or exchanges[at][3:] == recorded[3:], f"{step}: {recorded[:3]}"
    if UPDATE and not FULL:
        save(path, steps)


if FULL:

    @pytest.mark.slow
    @pytest.mark.generates_rsa_keys
    @pytest.mark.parametrize(("provider", "run"), [("aws", run_aws), ("vault", run_vault)], ids=["aws", "vault"])
    def test_the_life_cycle_works_and_makes_the_recorded_requests(site, provider, run):
        steps, path = run(site), CONFIGURATIONS / provider / "recording.jsonl"
        if UPDATE:
            save(path, steps)
        assert requests_of(steps) == requests_of(load(path)), "the recording is stale; set UPDATE_RECORDINGS=1"

    @pytest.mark.slow
    def test_a_key_policy_names_owners_administrators_and_service_users(site):
        aws = start_aws(site)
        recorder = Recorder(site)
        recorder.start_step("create")
        endpoints = dict.fromkeys(["AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"], recorder.url)
        files = {"main.tf": (CONFIGURATIONS / "administrators.tf").read_text()}
        tofu = Tofu(site, "aws", aws.environment() | endpoints, files)
        assert "UnsupportedOperationException" in tofu.apply(check=False).stderr

        site.run("role", "bind", "Manager", "--principal", "shop", "--scope", f"instance:{ACCOUNT}")
        tofu.apply()
        tofu.assert_empty_plan()
