"""Two teams run their instances under the signed `dual-control`, with the command line alone."""

import json

import pytest
from operator_support import WAITS, Script
from support import wait

TEAMS = {"shop": ("tina", "tom"), "bank": ("bea", "ben")}
CENTRAL = ("admin", "approver-1")


class People(Script):
    """Each person has a token and a signing key, and selects no instance."""

    def attempt(self, line, by=None, **variables):
        key = self.directory / f"{by}.sign-key"
        return super().attempt(line, by, **variables | ({"CONCLAVE_SIGN_KEY": str(key)} if key.exists() else {}))

    def request(self, line, by):
        done = self.attempt(f"{line} --yes -o json", by)
        assert done.returncode == WAITS, f"{line}: {done.stdout}{done.stderr}"
        return json.loads(done.stdout)["approval_request"]

    def approve(self, request, by):
        return self.run(f"approval approve {request['id']} --yes", by)["approval_request"]["state"]

    def together(self, line, people):
        assert self.approve(self.request(line, people[0]), people[1]) == "executed"


@pytest.fixture(scope="module")
def kms(shared_site):
    site, kms = shared_site, People(shared_site)
    folder = site.development_cluster("--nodes", "1", "--policy", "dual-control")
    for name in (*CENTRAL, "approver-2"):
        for suffix in ("token", "sign-key"):
            (site.directory / f"{name}.{suffix}").symlink_to(f"{folder}/{name}.{suffix}")

    config = folder / "node-1/conclave.toml"
    config.write_text(config.read_text() + '\n[notice]\nallow = ["127.0.0.0/8"]\n')
    site.run("operator", "reload", f"--token-file={folder}/operator.token")

    for team, leads in TEAMS.items():
        for name in leads:
            site.execute("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{name}.sign-key")
            files = f"--token-out {name}.token --signing-key {name}.sign-key.pub --out {name}.json"
            kms.run(f"principal prepare {name} {files}")

        kms.run(f"instance create {team}")
        people = " ".join(f"--lead {name}.json" for name in leads)
        kms.together(f"instance update {team} {people} --login-prefix conclave://dev/principal/{team}-", CENTRAL)
        kms.run(f"key create {team}/{team}-cards", leads[0])
    return kms


def add_service(kms, team, name, role):
    options = f"--role {role} --token-out {team}-{name}.token"
    kms.together(f"--instance {team} principal create {name} {options}", TEAMS[team])


def encrypts(kms, key, token):
    return kms.attempt(f"encrypt {key}", token).returncode == 0


def test_a_team_adds_services_and_replaces_a_leaked_token_without_central_staff(kms):
    for name in ("web", "jobs", "export"):
        add_service(kms, "shop", name, "Encrypter")
    add_service(kms, "bank", "web", "Encrypter")
    assert encrypts(kms, "shop/shop-cards", "shop-web") and encrypts(kms, "bank/bank-cards", "bank-web")
    assert not encrypts(kms, "bank/bank-cards", "shop-web")

    names = {principal["name"] for principal in kms.run("principal list", "tina")["principals"]}
    assert names == {"shop/web", "shop/jobs", "shop/export"}

    [leaked] = kms.run("--instance shop token list web", "tom")["tokens"]
    kms.run(f"token revoke {leaked['id']} --yes", "tom")
    kms.together("token create web --token-out new.token", TEAMS["shop"])
    assert (encrypts(kms, "shop/shop-cards", "shop-web"), encrypts(kms, "shop/shop-cards", "new")) == (False, True)

    records = kms.run(f"audit list --credential {leaked['id']} --action Encrypt", "tom")["records"]
    key = kms.run("key show shop/shop-cards", "tom")["key"]["id"]
    assert [(it["principal"], it["key_id"]) for it in records if it["verdict"] == "ok"] == [("shop/web", key)]

    approved = [it for it in kms.run("approval list --state executed")["requests"] if it["requested_by"] == "admin"]
    assert sum(it["command"] == "OnboardTeam" for it in approved) == len(TEAMS) == len(approved)


def test_the_auditor_of_an_instance_sees_it_alone(kms):
    kms.together("principal create audrey --token-out audrey.token", CENTRAL)
    kms.together("role bind Auditor --principal audrey --scope instance:shop", TEAMS["shop"])
    bank = kms.run("instance show bank")["instance"]["id"]

    for line in ("audit list --limit 1000", "audit report", "role list"):
        output = json.dumps(kms.run(line, "audrey"))
        assert "tina" in output and not any(it in output for it in ("bank", bank, '"bea"')), line

    for line in ("audit list --instance bank", "audit report --instance bank", "audit export --out all"):
        assert kms.fails(line, "audrey")["reason"] in ("NOT_FOUND", "PERMISSION_DENIED"), line


def test_a_team_links_only_its_own_certificate_names(kms):
    create = "principal create till --cert-san conclave://dev/principal/"
    assert "login prefix" in kms.fails(f"{create}bank-till", "tina")["message"]
    kms.together(f"{create}shop-till", TEAMS["shop"])


def test_a_customer_s_key_waits_for_nobody(kms):
    kms.run("key-ring create bank/customers", "bea")
    defaults = "--rotate-every 30d --max-cache-age 5m --message-format 2"
    kms.together(f"instance update bank --ring customers {defaults}", TEAMS["bank"])
    add_service(kms, "bank", "signup", "Writer@ring:customers")

    key = kms.run("--instance bank key create acme --ring customers", "bank-signup")["key"]
    assert (key["rotation"]["every_s"], key["max_cache_age_s"], key["message_format"]) == (30 * 86_400, 300, 2)

    kms.run("instance update bank --ring customers --algorithm ed25519 --max-cache-age 0s --message-format 1", "bea")
    assert kms.run("--instance bank key create signer --ring customers", "bank-signup")["key"]["algorithm"] == "ed25519"


def test_a_person_asks_for_a_role_and_the_team_s_chat_learns_the_outcome(kms):
    port, posts = kms.site.web_server(lambda _: (200, {}, b"ok"), host="127.0.0.1")
    (kms.directory / "chat.url").write_text(f"http://127.0.0.1:{port}/services/secret\r\n", encoding="utf-8-sig")
    kms.run("--instance shop notify add chat --chat chat.url", "tom")

    ask = "role bind Encrypter --principal tina --scope instance:shop"
    for incomplete in ("--expires 1h", "--expires 2d --reason INC-1", "--reason INC-1"):
        assert "give a reason and an end" in kms.fails(f"{ask} {incomplete}", "tina")["next"]

    request = kms.request(f"{ask} --expires 1h --reason '<!channel> INC-1'", "tina")
    assert (kms.approve(request, "tom"), encrypts(kms, "shop/shop-cards", "tina")) == ("open", False)
    assert (kms.approve(request, "approver-2"), encrypts(kms, "shop/shop-cards", "tina")) == ("executed", True)

    def text():
        return "".join(json.loads(post.body)["text"] for post in posts)

    wait("the outcome", lambda: "of tina was approved" in text() and "Encrypter for tina" in text())
    assert "INC-1" in text() and "<!channel>" not in text()

    assert kms.fails("--instance bank notify remove chat")["reason"] == "NOT_FOUND"
    kms.run("--instance shop notify remove chat", "tina")


def test_an_exclusive_policy_keeps_newer_central_roles_out_until_the_team_accepts_them(kms):
    policy = "--preset dual-delete --role KeyAdmin --signed --existing-keys --exclusive"
    kms.together(f"policy set instance:bank {policy}", TEAMS["bank"])
    kms.together("principal create nick --role Encrypter@cluster --token-out nick.token", CENTRAL)

    assert encrypts(kms, "shop/shop-cards", "nick")
    assert "policy accept" in kms.fails("encrypt bank/bank-cards", "nick")["next"]
    assert kms.attempt("--instance bank role check nick Encrypt bank-cards", "bea").returncode == 1

    kms.together("policy accept instance:bank nick", TEAMS["bank"])
    assert encrypts(kms, "bank/bank-cards", "nick")

    add_service(kms, "bank", "till", "Encrypter")
    copy = kms.request("token create bank/till --token-out copy.token", "admin")
    kms.attempt(f"approval approve {copy['id']} --yes", "approver-1")
    assert not encrypts(kms, "bank/bank-cards", "copy")
    assert [kms.approve(copy, name) for name in TEAMS["bank"]] == ["open", "executed"]
    assert encrypts(kms, "bank/bank-cards", "copy")


def test_a_lead_learns_what_only_central_staff_can_do(kms):
    for line in (
        "instance update shop --keys 5",
        "instance update shop --lead-principal bea",
        "token create tom --token-out second.token",
    ):
        assert "Administrator of the whole cluster" in kms.fails(line, "tina")["next"], line


def test_the_log_verifies_after_a_service_has_ended_with_its_instance(kms):
    kms.run("instance create gone")
    kms.together("principal create gone/app --role Manager@instance:gone --token-out gone.token", CENTRAL)
    kms.run("key-ring create gone/ring", "gone")
    kms.together("instance delete gone", CENTRAL)
    assert kms.fails("whoami", "gone")["reason"] == "UNAUTHENTICATED"

    kms.run("audit export --out everything")
    assert kms.run("audit verify everything")["ok"]
