"""What `--instance` and `CONCLAVE_INSTANCE` do to the commands that otherwise cover the whole cluster."""

import json
import uuid

import pytest
from support import CONCLAVE, read, wait

WAITS = 4


@pytest.fixture(scope="module")
def site(shared_site):
    """A cluster with the key `orders` in `default`, and the key `pay` in `shop`."""
    shared_site.cluster()
    run(shared_site, "instance create shop")
    run(shared_site, "key create pay --instance shop")
    return shared_site


def run(site, line, variable="", **options):
    return site.run(*line.split(), env=site.environment | {"CONCLAVE_INSTANCE": variable}, **options)


def result(site, line, **options):
    return json.loads(run(site, f"{line} -o json", **options).stdout)


def scopes(site, subject, options="", **more):
    bindings = result(site, f"role list {options}", **more)["bindings"]
    return {binding["scope"] for binding in bindings if binding["subject"] == subject}


def test_a_role_bound_with_the_option_gives_no_access_to_other_instances(site):
    run(site, "principal create app --token-out app.token")
    run(site, "encrypt orders --out orders.enc", input="salary")
    run(site, "encrypt pay --out pay.enc --instance shop", input="price")
    binding = "Decrypter --principal app --instance shop"

    assert run(site, f"role bind {binding}").stderr == ""

    assert run(site, "--token-file app.token decrypt orders.enc", check=False).returncode == 1
    assert run(site, "--token-file app.token decrypt pay.enc").stdout == "price"
    assert result(site, "role check app Decrypt --instance shop")["allowed"]
    assert not result(site, "role check app Decrypt --instance default", check=False)["allowed"]
    assert not result(site, "role check app Decrypt", variable="shop", check=False)["allowed"]

    run(site, f"role unbind {binding}")
    assert scopes(site, "principal:app") == set()


def test_a_new_principal_gets_its_roles_in_the_instance(site):
    run(site, "--instance shop principal create nora --role Reader")
    assert scopes(site, "principal:nora") == {"instance:shop"}

    refused = run(site, "--instance shop principal create boss --role operator", check=False)
    assert refused.returncode == 2 and "whole cluster" in refused.stderr


@pytest.mark.parametrize(
    ("options", "variable", "scope"),
    [
        ("", "shop", "instance:shop"),
        ("--instance shop", "shop", "instance:shop"),
        ("--scope cluster", "shop", "cluster"),
        ("--instance shop --scope ring:default", "", "ring:shop/default"),
    ],
)
def test_the_same_options_bind_and_unbind_a_role(site, options, variable, scope):
    bound = run(site, f"role bind Viewer --group clerks {options} -o json", variable)
    [removed] = result(site, f"role unbind Viewer --group clerks {options}", variable=variable)["bindings"]

    assert json.loads(bound.stdout)["bindings"][0]["scope"] == removed["scope"] == scope
    assert bound.stderr == ""


def test_a_revocation_also_removes_the_binding_on_the_cluster_and_can_be_retried(site):
    for scope in ("cluster", "instance:shop", "instance:default"):
        run(site, f"role bind Reader --group leavers --scope {scope}")
    unbind = f"role unbind Reader --group leavers --instance shop --request-id {uuid.uuid4()}"

    assert "whole cluster" in run(site, unbind).stderr
    assert scopes(site, "group:leavers") == {"instance:default"}
    repeated = result(site, unbind)
    assert repeated["replayed"] and len(repeated["bindings"]) == 2

    run(site, "role bind Reader --group leavers --scope cluster")
    run(site, "role unbind Reader --group leavers --instance misspelled")
    assert scopes(site, "group:leavers") == {"instance:default"}


def test_a_manager_of_one_instance_can_undo_a_binding(site):
    run(site, "principal create mia --role Manager --instance shop --token-out mia.token")
    binding = "Reader --group tills --instance shop --token-file mia.token"

    run(site, f"role bind {binding}")
    run(site, f"role unbind {binding}")

    assert scopes(site, "group:tills") == set()


def test_bindings_and_suggestions_leave_out_other_instances(site):
    shop = result(site, "instance show shop")["instance"]["id"]
    inside = "key:" + result(site, "key create --instance shop")["key"]["id"]
    outside = "key:" + result(site, "key create")["key"]["id"]
    run(site, "principal create idle --role Viewer@cluster --role Signer@ring:default --role Signer@key:orders")
    bind = f"role bind Encrypter --principal idle --instance {shop} --scope"

    assert run(site, f"{bind} {inside}").stderr == ""
    assert run(site, f"{bind} {outside}", check=False).returncode == 2
    run(site, f"role bind Encrypter --principal idle --scope {outside}")

    assert scopes(site, "principal:idle", f"--instance {shop}") == {"cluster", inside}
    assert len(scopes(site, "principal:idle", variable="shop")) == 5
    assert [change["scope"] for change in result(site, "role suggest idle --instance shop")["changes"]] == [inside]


def test_audit_records_leave_out_other_instances(site):
    follow = "audit tail --follow --instance shop --action RotateKey -o json"
    run(site, "key rotate pay --instance shop")
    site.spawn("tail", CONCLAVE, *follow.split(), environment=site.environment)
    wait("the first record", lambda: read(site.directory / "tail.log"))
    for key in ("orders", "pay --instance shop", "orders"):
        run(site, f"key rotate {key}")

    [newest] = result(site, "audit list --instance shop --action RotateKey --limit 1")["records"]
    assert newest["key_aliases"] == ["pay"]
    assert len(result(site, "audit list --action RotateKey", variable="shop")["records"]) == 4
    actions = {record["action"] for record in result(site, "audit list --instance shop")["records"]}
    assert "CreateInstance" in actions and "Init" not in actions
    wait("the second record", lambda: read(site.directory / "tail.log").count('["pay"]') == 2)
    assert "orders" not in read(site.directory / "tail.log")


def test_policies_requests_and_access_keys_leave_out_other_instances(site):
    run(site, "principal create max --role Manager@cluster --token-out max.token")
    for instance in ("default", "shop"):
        run(site, f"--instance {instance} access-key create max --out {instance}.credentials")
        key = result(site, f"--instance {instance} key create guarded")["key"]["id"]
        run(site, f"--instance {instance} policy set key:guarded --preset dual-delete --yes")
        assert run(site, f"--instance {instance} key delete guarded --yes", check=False).returncode == WAITS

    [policy] = result(site, "policy list --instance shop")["policies"]
    [request] = result(site, "approval list --instance shop")["requests"]
    [access_key] = result(site, "token list --access-keys --instance shop")["access_keys"]

    assert (policy["scope"], request["key_id"], access_key["instance"]) == (f"key:{key}", key, "shop")
    assert "scope instance:shop" in run(site, f"approval show {request['id']} --instance default", check=False).stderr


def test_a_revocation_that_needs_approval_waits_for_the_binding_that_exists(site):
    run(site, "principal create second --role Manager@cluster --role Administrator --token-out second.token")
    binding = "Reader --group guarded --instance shop"
    run(site, f"role bind {binding}")
    run(site, "policy set cluster --operations BindRole --approvers 2")

    for line in (f"role unbind {binding}", "policy remove cluster"):
        request = result(site, line, check=False)["approval_request"]
        run(site, f"--token-file second.token approval approve {request['id']}")

    assert scopes(site, "group:guarded") == set()
