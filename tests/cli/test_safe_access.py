"""Under default settings, no ordinary command widens access, locks people out, or lets "no" look like success."""

import json
import re
import time
from datetime import UTC, datetime

import pytest
from operator_support import AGE_KEYS, USAGE, WAITS, Script, seconds
from support import wait


@pytest.fixture(scope="module")
def kms(shared_site):
    shared_site.cluster()
    kms = Script(shared_site)
    kms.run("instance create shop")
    for name in ("mary", "max"):
        kms.person(name, "Manager")
    return kms


@pytest.fixture
def own(site):
    """A cluster for one test."""
    site.cluster()
    return Script(site)


def scopes(kms, principal):
    return {binding["scope"] for binding in kms.run(f"role list --principal {principal}")["bindings"]}


def test_a_grant_without_a_scope_stays_in_the_selected_instance(kms):
    kms.run("principal create till --role Encrypter", CONCLAVE_INSTANCE="shop")
    kms.run("role bind Decrypter --principal till", CONCLAVE_INSTANCE="shop")
    kms.call("Access/BindRole", {"role": "Reader", "principal": "till"}, instance="shop")

    assert scopes(kms, "till") == {"instance:shop"}


def test_a_grant_needs_a_scope_if_there_are_several_instances(kms):
    kms.run("principal create nobody")

    assert "--scope" in kms.fails("role bind Decrypter --principal nobody --yes")["next"]
    assert kms.call("Access/BindRole", {"role": "Reader", "principal": "nobody"}).get("code") == "invalid_argument"
    assert not scopes(kms, "nobody")
    assert kms.run("role bind Operator --principal nobody")["bindings"][0]["scope"] == "cluster"


def test_extending_a_binding_keeps_its_restrictions(kms):
    bind = "role bind Reader --group acme --scope instance:shop"
    kms.run(f"{bind} --context tenant=acme --expires 30d")

    kms.run(f"{bind} --expires 90d")
    kms.call("Access/BindRole", {"role": "Reader", "group": "acme", "scope": "instance:shop"})

    [binding] = kms.run("role list --group acme")["bindings"]
    assert binding["restriction"]["context"] == [{"name": "tenant", "value": "acme"}] and binding["until"]
    for widening in ("--replace", "--expires never", "--context tenant=globex"):
        kms.needs("wider-access", f"{bind} {widening}")


def test_a_grant_does_not_end_in_the_past(kms):
    bind = "role bind Reader --group late --scope instance:shop"
    kms.run(bind)

    assert kms.attempt(f"{bind} --expires {datetime.now(UTC).date()} --yes").returncode
    past = {"role": "Reader", "group": "late", "scope": "instance:shop", "until": "2020-01-01T00:00:00Z"}
    assert kms.call("Access/BindRole", past).get("code") == "invalid_argument"
    assert kms.run("role list --group late")["bindings"][0]["until"] is None


@pytest.mark.parametrize(
    "line",
    [
        "audit export --out records --instance shop",
        "principal suspend mary --instance shop",
        "token create mary --token-out narrow.token --instance shop",
        "role bind Reader --group wide --scope cluster --instance shop",
        "key disable default/orders --instance shop",
        "operator snapshot schedule --request-id 7d8e1f3a-0c1b-4b7e-9c55-2f6a1d3e4b5c",
    ],
)
def test_an_option_that_cannot_be_honored_is_an_error(kms, line):
    error = kms.fails(f"{line} --yes", code=USAGE)

    assert re.search("--instance|--request-id", error["message"]), error


def test_updating_an_issuer_keeps_its_audience_and_algorithms(kms):
    kms.run("key create idp --algorithm ecdsa-p256")
    kms.run("key public-key idp --format jwks --out jwks.json")
    add = "issuer add corp --url https://127.0.0.1:9/idp --jwks-file jwks.json"
    kms.run(f"{add} --audience prod-kms --algorithm ES256")

    kms.run(f"{add} --login-client-id laptop")
    keys = (kms.directory / "jwks.json").read_text()
    assert "code" not in kms.call("Access/AddIssuer", {"name": "corp", "url": "https://127.0.0.1:9/idp", "jwks": keys})

    [issuer] = kms.run("issuer list")["issuers"]
    assert (issuer["audience"], issuer["algorithms"], issuer["login_client_id"]) == ("prod-kms", ["ES256"], "laptop")
    kms.needs("wider-access", f"{add} --replace")


def test_a_policy_does_not_skip_existing_keys_in_silence(kms):
    kms.run("instance create fin")
    kms.run("key create fin/old")

    kms.needs("uncovered-keys", "policy set instance:fin --preset dual-delete")
    kms.call_needs("uncovered-keys", "Approvals/SetApprovalPolicy", {"scope": "instance:fin", "preset": "dual-delete"})
    kms.run("policy set instance:fin --preset dual-delete --existing-keys --yes")

    assert kms.attempt("key delete fin/old --yes", "mary").returncode == WAITS


def test_nobody_gets_several_shares_or_gives_one_unasked(own):
    recipients = [AGE_KEYS[0]] * 3
    start = "operator rekey start --threshold 2" + "".join(f" --recipient {key}" for key in recipients)
    own.needs("repeated-holder", start)
    own.call_needs("repeated-holder", "Operator/Rekey", {"threshold": 2, "shares": 3, "recipients": recipients})
    own.run(f"{start} --allow-repeated-holder --yes")

    refused = own.fails("operator rekey share --share-file shares/share-1.txt", code=USAGE)
    assert "--yes" in refused["next"]


def test_an_approval_does_not_postpone_a_date(own):
    own.person("mary", "Manager", "Administrator")
    own.person("max", "Manager", "Administrator")
    own.run("policy set cluster --preset dual-control --unsigned --yes")
    end = int(time.time()) + 3600
    date = datetime.fromtimestamp(end, UTC).isoformat()

    waiting = own.attempt(f"token create max --expires {date} --token-out later.token -o json", "mary")
    assert waiting.returncode == WAITS, waiting.stdout
    wait("that time has passed", lambda: time.time() > end - 3600 + 3)
    own.run(f"approval approve {json.loads(waiting.stdout)['approval_request']['id']} --yes")

    assert min(seconds(token["expires_at"]) for token in own.run("token list max")["tokens"]) <= end


def test_a_denial_exits_with_1(kms):
    kms.run("principal create denied")

    assert kms.attempt("role check denied Decrypt orders").returncode == 1
    assert kms.attempt("role check mary Decrypt orders").returncode == 0


def test_records_that_lack_a_node_are_no_success(site):
    site.cluster(3)
    kms = Script(site)
    kms.run("audit export --out whole")
    follower = next(node for node in site.nodes if node != site.json("status")["cluster"]["leader"])

    site.nodes[follower].kill()

    assert kms.attempt("audit export --out partial").returncode == 1
    assert [kms.attempt(f"audit verify {name}").returncode for name in ("whole", "partial")] == [0, 1]


def test_the_last_administrator_goes_only_on_request(own):
    [token] = own.run("token list admin")["tokens"]

    for line in ("principal disable admin", f"token revoke {token['id']}"):
        own.needs("last-administrator", line)
    own.call_needs("last-administrator", "Access/DisablePrincipal", {"principal": "admin"})

    own.run("principal disable admin --accept last-administrator")
    assert own.fails("whoami")["reason"] == "UNAUTHENTICATED"


def test_calls_that_need_no_role_are_limited(kms):
    kms.person("idle")
    renew = {"keepSecret": True}

    assert any(kms.call("Access/RenewToken", renew, "idle").get("code") == "resource_exhausted" for _ in range(400))


def test_a_tenant_is_told_whom_to_ask_and_which_instance_is_theirs(kms):
    kms.person("carl", "Manager", scope="instance:shop")
    [token] = kms.run("token list mary")["tokens"]

    advice = kms.fails(f"token revoke {token['id']}", "carl")["next"]
    assert "ask" in advice and "Administrator" in advice and "role bind" not in advice

    assert "select shop" in kms.fails("key list", "carl")["next"]


def test_an_expired_binding_is_renewed_with_its_restrictions(kms):
    bind = "role bind Reader --group lapsed --scope instance:shop"
    end = seconds(kms.run(f"{bind} --only Encrypt --expires 3s")["bindings"][0]["until"])
    wait("the expiry", lambda: time.time() > end + 1)

    assert "--expires" in kms.fails(bind)["next"]
    assert kms.run(f"{bind} --expires 30d")["bindings"][0]["restriction"]["actions"] == ["Encrypt"]


def test_a_change_of_the_issuer_does_not_lock_out_the_last_administrator(own):
    for name in ("idp", "other"):
        own.run(f"key create {name} --algorithm ecdsa-p256")
        own.run(f"key public-key {name} --format jwks --out {name}.json")
    own.run("issuer add corp --url https://127.0.0.1:9/idp --jwks-file idp.json")
    own.run("principal create mary --jwt-sub corp:mary --role Administrator")
    (own.directory / "claims.json").write_text('{"iss": "https://127.0.0.1:9/idp", "aud": "conclave", "sub": "mary"}')
    (own.directory / "mary.token").write_text(own.attempt("jwt sign idp claims.json --expires 10m").stdout)
    own.run("key rotate idp")
    own.run("key public-key idp --format jwks --out rotated.json")
    own.run("principal disable admin", "mary")

    for change in ("--algorithm RS256", "--jwks-file other.json"):
        own.needs("last-administrator", f"issuer add corp {change}", "mary")
    own.run("issuer add corp --jwks-file rotated.json", "mary")
