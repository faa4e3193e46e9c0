"""Manifests under the signed `dual-control`, with the command line alone."""

import json
import re
import shutil
import tomllib
from pathlib import Path

import pytest
from support import wait
from test_teams import CENTRAL, People

FIXTURES = Path(__file__).parent / "../fixtures"
USAGE, DRIFT = 2, 5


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

    shutil.copy(FIXTURES / "manifest.toml", site.directory / "teams.toml")
    kms.together("manifest apply teams.toml", CENTRAL)
    return kms


def write(kms, name, text):
    (kms.directory / name).parent.mkdir(exist_ok=True)
    (kms.directory / name).write_text(text)
    return name


def diff(kms, path, by=None):
    done = kms.attempt(f"manifest diff {path} -o json", by)
    difference = json.loads(done.stdout)
    assert done.returncode == (DRIFT if difference.get("changes") else 0), done.stdout
    return difference


def kinds(kms, path):
    return [change["kind"] for change in diff(kms, path)["changes"]]


def test_one_file_and_one_request_have_onboarded_two_teams(kms):
    request = kms.run("approval list")["requests"][0]
    assert (request["command"], request["state"]) == ("ApplyManifest", "executed")
    assert kinds(kms, "teams.toml") == []
    assert kms.run("manifest apply teams.toml")["difference"]["changes"] == []

    assert sum("/" in it["name"] for it in kms.run("principal list")["principals"]) >= 7
    assert kms.run("key show shop/cards")["key"]["description"] == "Kartendaten für die Kasse"
    grants = kms.run("audit list --action BindRole --limit 100")["records"]
    assert sum(it["about"].get("approval") == request["id"] for it in grants) == 7


def test_an_export_matches_its_cluster_however_an_editor_saves_it(kms):
    text = kms.attempt("manifest export").stdout
    assert kms.run("key show shop/cards")["key"]["id"] in [key["id"] for key in tomllib.loads(text)["key"]]

    for encoding, newline in [("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r")]:
        (kms.directory / "saved.toml").write_text(text, encoding=encoding, newline=newline)
        assert diff(kms, "saved.toml") | {"log_index": 0} == {
            "changes": [],
            "has_more": False,
            "notes": [],
            "log_index": 0,
        }

    (kms.directory / "saved.toml").write_text(text, encoding="cp1252")
    assert "UTF-8" in json.dumps(kms.fails("manifest diff saved.toml", code=USAGE))


def test_every_mistake_has_its_line_before_anything_is_sent(kms):
    lines = ["[[key]]", 'name = "aa"', 'rotate_evry = "90d"', 'expires = "30d"', "[[key]]", 'name = "bb"', "[[key]]"]
    write(
        kms, "wrong.toml", "\n".join([*lines, 'name = "default/bb"', "[[person]]", 'name = "x"', 'roles = ["Raeder"]'])
    )

    message = kms.fails("manifest apply wrong.toml --addr 127.0.0.1:1", code=USAGE)["message"]
    assert re.findall(r"^  line (\d+)", message, re.MULTILINE) == ["3", "4", "7", "11"] and "rotate_every?" in message

    write(
        kms, "wrong.toml", '[[key]]\nname = "fine"\n\n[[binding]]\nrole = "Viewer"\ngroup = "g"\nscope = "key:absent"'
    )
    assert kms.fails("manifest apply wrong.toml")["message"].startswith("wrong.toml: line 4: ")
    assert kms.fails("key show fine")["reason"] == "NOT_FOUND"


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ('[manifest]\ncluster = "prod"\n[cluster]\nname = "dev"', "line 2: [cluster] names the cluster"),
        ('[cluster]\nnmae = "prod"', "has no name"),
        ('[[person]]\nname = "ann"\nage_key = "x"', 'line 3: unknown field "age_key"'),
        ('[cluster]\nname = "dev"\n[[person]]\nname = "ann"\nage_key = "x"\nrole = []', "line 6: unknown field"),
        ('[[key]]\nname = "aa"\nlabels = {app.io = "web"}', 'begins with "app" in quotes'),
        ('[[key]]\nname = "aa"\nexpires = "in 30d"', "line 3: expires"),
        ("# nothing", "outside a comment"),
    ],
)
def test_nothing_in_a_file_is_skipped_silently(kms, text, problem):
    assert problem in kms.fails(f"manifest diff {write(kms, 'wrong.toml', text)}", code=USAGE)["message"]


def test_a_manifest_larger_than_max_manifest_is_refused(kms):
    text = "".join(f'[[key]]\nname = "k{at}"\ndescription = "{"d" * 1000}"\n' for at in range(8500))
    assert "8 MiB" in kms.fails(f"manifest diff {write(kms, 'large.toml', text)}", code=USAGE)["message"]


def test_an_end_can_have_any_zone_and_the_epoch_has_passed(kms):
    def changes(end):
        write(kms, "ends/viewer.toml", f'[[binding]]\nrole = "Viewer"\ngroup = "g"\nscope = "cluster"\nexpires = {end}')
        return diff(kms, "ends")["changes"]

    write(kms, "ends/retired.toml", "# [[key]]\n")
    assert changes("2090-01-31T01:00:00+01:00") == changes("2090-01-31") != changes("2090-02-01")
    assert changes("1970-01-01") == []


def test_an_export_leaves_out_text_that_looks_like_a_secret(kms):
    kms.run("key create linked --description https://ann:hunter2@example.com")
    text = kms.attempt("manifest export").stdout
    assert "hunter2" not in text and kinds(kms, write(kms, "linked.toml", text)) == []


def test_omission_deletes_nothing_and_removes_only_owned_access(kms):
    kms.run("instance create lean")
    full = '[[key]]\nname = "aa"\nrotate_every = "90d"\n[[key]]\nname = "bb"\n'
    full += '[[service]]\nname = "app"\nroles = "Viewer"\n'
    kms.together(f"manifest apply {write(kms, 'lean.toml', full)} --instance lean", CENTRAL)

    write(kms, "lean.toml", '[manifest]\ninstance = "lean"\n[[key]]\nname = "aa"\n')
    difference = diff(kms, "lean.toml")
    assert difference["changes"] == [] and "key:lean/bb is not in the manifest, and stays" in difference["notes"]

    write(kms, "lean.toml", '[manifest]\ninstance = "lean"\nowns = "instance:lean"\n')
    assert [it["kind"] for it in kms.run("manifest apply lean.toml")["difference"]["changes"]] == ["removed-access"]
    assert len(kms.run("key list --instance lean")["keys"]) == 2


def test_a_stop_stays_or_comes_first_in_the_review(kms):
    entries = '[[key]]\nname = "stopped"\n[[binding]]\nrole = "Decrypter"\ngroup = "night"\nscope = "key:stopped"\n'
    kms.together(f"manifest apply {write(kms, 'stop.toml', entries)}", CENTRAL)
    kms.run("key disable stopped --yes")
    kms.run("role unbind Decrypter --group night --scope key:stopped --yes", "approver-2")

    write(kms, "stop.toml", entries + '[[key]]\nname = "another"\n')
    assert "the key default/stopped is disabled, and stays so" in diff(kms, "stop.toml")["notes"]
    kms.needs("undone-stop", "manifest apply stop.toml")

    request = kms.request("manifest apply stop.toml --accept undone-stop", "admin")
    review = kms.attempt(f"approval show {request['id']}", "approver-1").stdout
    assert review.startswith("Undoes a revocation:\n  bind the role Decrypter") and "revoked by approver-2" in review


def test_a_pipeline_only_proposes_and_approvers_check_their_own_checkout(kms):
    kms.together("principal create bank/pipeline --role Proposer@instance:bank --token-out pipeline.token", CENTRAL)
    write(kms, "bank/keys.toml", '[manifest]\ninstance = "bank"\n[[key]]\nname = "loans"\n')
    for line in (
        "key create bank/own",
        "key list --instance bank",
        "manifest export --instance bank",
        "manifest diff teams.toml",
    ):
        assert kms.attempt(line, "pipeline").returncode == 1, line

    assert len(diff(kms, "bank", "pipeline")["changes"]) == 1
    request = kms.request("manifest apply bank", "pipeline")
    assert kms.request("manifest apply bank", "pipeline")["id"] == request["id"]

    write(kms, "checkout.toml", '# Mine\r\n[[key]]\r\nname = "bank/loans"\r\n[manifest]\r\ninstance = "bank"\r\n')
    kms.run(f"approval show {request['id']} --manifest checkout.toml", "approver-1")
    assert "is not for" in kms.fails(f"approval show {request['id']} --manifest teams.toml", "approver-1")["message"]

    assert kms.approve(request, "approver-1") == "executed"
    assert diff(kms, "bank", "pipeline")["changes"] == []


def test_the_address_of_a_webhook_comes_from_a_file(kms):
    port, posts = kms.site.web_server(lambda _: (200, {}, b"ok"), host="127.0.0.1")
    write(kms, "hooks/shop.toml", '[[subscription]]\nname = "shop/chat"\nchat_file = "chat.url"\n')
    assert "no address" in kms.fails("manifest apply hooks")["message"]

    for secret in ("first", "second"):
        write(kms, "hooks/chat.url", f"http://127.0.0.1:{port}/{secret}\n")
        assert kms.run("manifest apply hooks")["difference"]["changes"] and kinds(kms, "hooks") == []
    kms.run("--instance shop notify test chat")
    wait("the message", lambda: any(post.path == "/second" for post in posts))
    assert "/second" not in kms.attempt("manifest export").stdout

    (kms.directory / "hooks/chat.url").unlink()
    assert any("was not compared" in note for note in diff(kms, "hooks")["notes"])


def test_editing_the_people_of_a_cluster_file_works_later(kms):
    text = (FIXTURES / "cluster.toml").read_text()
    assert "another cluster" in kms.fails(f"manifest diff {write(kms, 'cluster.toml', text)}")["message"]

    text = re.sub(r'(\[cluster\]\nname = )"\w+"', r'\1"dev"', text).partition("[approvals]")[0]
    kms.together(f"manifest apply {write(kms, 'cluster.toml', text)}", CENTRAL)
    write(kms, "cluster.toml", text.replace('["Auditor"]', '["Viewer"]'))
    assert kinds(kms, "cluster.toml") == ["new-access", "removed-access"]


def test_a_name_without_an_instance_is_refused_while_another_instance_is_inherited(kms):
    path = write(kms, "bare.toml", '[[key]]\nname = "bare"\n')

    done = kms.attempt(f"manifest diff {path}", CONCLAVE_INSTANCE="shop")
    assert done.returncode == USAGE
    assert "could be in shop or in default" in done.stderr
    assert kms.attempt(f"manifest diff {path}", CONCLAVE_INSTANCE="default").returncode == DRIFT
