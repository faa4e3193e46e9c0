"""The first ceremony from a cluster file: its result, its repetition, and what custodians refuse."""

import json
import shutil
from pathlib import Path

import pytest
from setup_support import ROLES, PlannedCluster
from support import CONCLAVE, FULL, wait
from terminal_support import at_terminal

WAITS_FOR_APPROVAL = 4


@pytest.fixture
def cluster(tmp_path):
    with PlannedCluster(tmp_path, hosts=3 if FULL else 1) as planned:
        yield planned


def contents(folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def init_json(cluster: PlannedCluster, *arguments: str) -> dict:
    return json.loads(cluster.init("-o", "json", *arguments).stdout)


def test_the_first_ceremony_leaves_people_under_dual_control_and_no_secret_on_the_workstation(cluster):
    directory = cluster.directory
    cluster.write_file(f'[[person]]\nname = "rita"\nage_key = "{cluster.create_key("rita")}"\nroles = ["Auditor"]')
    cluster.start_hosts()
    assert "PRIVATE KEY" in cluster.bundle_file(1).read_text()

    # The variables of another cluster must not redirect the ceremony.
    cluster.environment |= {"CONCLAVE_ADDR": f"{cluster.ip(99)}:7400", "CONCLAVE_CA_CERT": "absent.pem"}
    plan_hash = init_json(cluster)["plan_hash"]

    assert set(contents(directory / "handover/bob")) == {"cluster.toml", "ca.pem", "env", "share.age", "token.age"}
    assert set(contents(directory / "handover/rita")) == {"cluster.toml", "ca.pem", "env", "token.age"}
    left = contents(directory / "handover") | contents(directory / "pki")
    assert [name for name, content in left.items() if b"PRIVATE KEY" in content] == ["prometheus.key"]

    code, screen = at_terminal(cluster, *cluster.unseal_command("ann"), "--token-out", "ann.token", reply="yes")
    assert code == 0 and "You are ann, with the fingerprint" in screen
    assert plan_hash in screen
    public = ["status", "--addr", f"{cluster.ip(1)}:7400", "--ca-cert", "pki/ca.pem"]
    assert f"will apply the plan {plan_hash}" in cluster.run(*public, code=None).stdout

    second = cluster.run(*cluster.unseal_command("bob"), "--plan-hash", plan_hash, "--token-out", "bob.token")
    assert "1 more custodian must run: conclave operator unseal --plan" in second.stdout
    assert "this node is unsealed" in cluster.unseal("mona").stdout
    for late in ("olga", "audrey", "audrey"):
        assert json.loads(cluster.unseal(late, "-o", "json").stdout)["proved"]

    token = directory / "bob.token"
    assert token.stat().st_mode & 0o777 == 0o600
    for secret in (token.read_bytes().strip(), b"conclave-share-v1"):
        assert not any(secret in content for content in left.values())

    people = cluster.json("principal", "list", person="ann")["principals"]
    assert {person["name"] for person in people} == {*ROLES, "rita"}
    calendar = cluster.run("operator", "upcoming", "--within", "400d", person="ann").stdout
    assert "token create mona" in calendar and "rita" not in calendar, "neither has used a token, but mona can approve"

    cluster.run("key", "create", "orders", person="mona")
    cluster.run("key", "delete", "orders", "--yes", person="mona", code=WAITS_FOR_APPROVAL)
    wait("a backup exists", lambda: list(directory.glob("backups/*.backup")))

    moved = (directory / "handover/rita").rename(directory / "rita's files")
    cluster.execute("age", "-d", "-i", "rita.key", "-o", moved / "rita.token", moved / "token.age")
    for shell, load in [("bash", '. "$1/env"'), ("sh", 'cd "$1" && . ./env')]:
        assert "rita" in cluster.execute(shell, "-euc", f'{load}; cd /; "$2" whoami', shell, moved, CONCLAVE).stdout

    before = contents(directory / "handover")
    assert "already applied" in cluster.init().stdout
    cluster.write_file()
    assert "ALREADY_INITIALIZED" in cluster.init("--yes", code=1).stderr
    assert contents(directory / "handover") == before
    assert not list(directory.glob("handover.*"))


def test_repeating_init_replaces_shares_only_if_they_were_never_saved_or_the_operator_agrees(cluster):
    handover = cluster.directory / "handover"
    cluster.start_hosts()
    for options in ([], ["--identity", "mona.key"]):
        assert "ann or bob" in cluster.run("operator", "init", "--plan", cluster.file, *options, code=2).stderr

    first = init_json(cluster)
    saved = contents(handover)
    assert init_json(cluster, "--yes") == first | {"changed": False}
    assert contents(handover) == saved

    # Shares that have left this folder may be with their custodians.
    sent = handover.rename(cluster.directory / "sent")
    assert "--yes" in cluster.init(code=2).stderr

    # This is what a run leaves that is killed just before its end.
    sent.rename(cluster.directory / "handover.partial-1")
    assert init_json(cluster)["epoch"] == 2
    assert not list(cluster.directory.glob("handover.*"))

    # A new cluster with the same plan does not accept the old shares, but the old cluster's backups need them.
    saved = contents(handover)
    for node in cluster.hosts:
        cluster.stop(node)
        shutil.rmtree(cluster.root(node) / "var/lib/conclave/data")
    for node in cluster.hosts:
        cluster.start(node)
    assert init_json(cluster)["changed"]
    assert contents(cluster.directory / "handover.old-1") == saved

    outdated = cluster.run(*cluster.unseal_command("ann", "handover.old-1"), "--yes", "--token-out=ann.token", code=1)
    assert "SHARE_OTHER_KEYSPACE" in outdated.stderr
    assert "accepted: 1 of 3" in cluster.unseal("ann").stderr


def test_no_share_counts_for_a_plan_that_its_custodian_has_not_confirmed(cluster):
    agreed = cluster.file.read_text()
    cluster.start_hosts()

    # The operator puts another key in Mona's place, reads her share, and encrypts it to her real key.
    cluster.file.write_text(agreed.replace(cluster.recipients["mona"], cluster.create_key("other")))
    cluster.init()
    share = cluster.execute("age", "-d", "-i", "other.key", "handover/mona/share.age").stdout
    for name in ("mona", "olga"):
        cluster.execute("age", "-r", cluster.recipients[name], "-o", f"handover/{name}/share.age", input=share)

    assert "no custodian with the key of --identity" in cluster.unseal("mona", code=1).stderr
    assert "does not give share 3" in cluster.unseal("olga", code=1).stderr
    (cluster.directory / "handover/mona/cluster.toml").write_text(agreed)
    assert "but the cluster's plan has" in cluster.unseal("mona", code=1).stderr

    assert "but --plan-hash is" in cluster.unseal("ann", "--plan-hash", "0" * 64, code=1).stderr
    assert "no terminal is attached" in cluster.run(*cluster.unseal_command("ann"), code=2).stderr
    assert at_terminal(cluster, *cluster.unseal_command("ann"), "--token-out=ann.token", reply="no")[0] == 2
    without_plan = ["operator", "unseal", "--share-file", "handover/ann/share.age", "--identity", "ann.key"]
    assert "--plan" in cluster.run(*without_plan, person="ann", code=1).stderr
    assert not list(cluster.directory.glob("*.token"))

    # A key on a hardware token leaves the comparison to its owner.
    share = cluster.execute("age", "-d", "-i", "bob.key", "handover/bob/share.age").stdout
    piped = cluster.run("operator", "unseal", "--plan", cluster.file, "--share-file", "-", "--yes", input=share)
    assert f"your public key is {cluster.recipients['bob']}" in piped.stderr
    assert "accepted: 1 of 3" in piped.stderr

    cluster.file.write_text(agreed)
    cluster.init(code=2)
    assert "will stop working" in cluster.init("--yes").stderr
    assert "accepted: 1 of 3" in cluster.unseal("mona").stderr
