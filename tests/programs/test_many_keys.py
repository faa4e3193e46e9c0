"""`key disable`, `enable` and `rotate` for a ring or a label."""

import signal
import subprocess

from support import CONCLAVE, wait
from test_python_sdk import client_of

from conclave import v1


def change(site, command, check=True):
    report = site.json("key", *command.split(), check=check)
    return {name: sorted(it["aliases"][0] for it in keys) for name, keys in report.items() if keys}


def test_only_the_selected_keys_change(site):
    site.cluster()
    site.run("key-ring", "create", "shop")
    client = client_of(site)
    for alias, ring, team in [("aa", "shop", "x"), ("bb", "shop", "xy"), ("cc", "", "x")]:
        client.keys.create_key(alias=alias, ring=ring, labels={"team": team})
    for refused in ([], ["--ring", "shop"], ["--ring", "", "--yes"], ["aa", "--dry-run"], ["aa", "--ring", "shop"]):
        assert site.run("key", "disable", *refused, check=False, stdin=subprocess.DEVNULL).returncode == 2
    assert "NOT_FOUND" in site.run("key", "disable", "--label", "team=X", "--yes", check=False).stderr
    assert change(site, "disable --label team=x --dry-run") == {"planned": ["aa", "cc"]}
    assert not list(client.list_keys(states=[v1.KeyState.DISABLED]))
    assert change(site, "disable --label team=x --ring shop --yes") == {"disabled": ["aa"]}
    assert change(site, "disable --ring shop --yes") == {"disabled": ["bb"], "unchanged": ["aa"]}
    assert change(site, "enable --label team=x --yes") == {"enabled": ["aa"], "unchanged": ["cc"]}
    assert [it.aliases for it in client.list_keys(states=[v1.KeyState.DISABLED])] == [["bb"]]


def test_an_interrupted_rotation_continues_and_rotates_no_key_twice(site):
    # The rate limit makes the command slow enough to interrupt.
    site.cluster(extra="[limits]\ncalls_per_principal = 20")
    token = site.principal("rota", "instance:default", "Manager")
    client = client_of(site, token_file=site.principal("vera", "instance:default", "Viewer"))
    for number in range(60):
        wait("a key is created", lambda n=number: not site.run("key", "create", f"k{n}", check=False).returncode)
    command = ["--token-file", token, "key", "rotate", "--ring", "default", "--yes"]

    def versions():
        return {it.primary_version for it in client.list_keys()}

    process = site.spawn("rotate", CONCLAVE, *command, environment=site.environment)
    wait("some keys are rotated", lambda: 2 in versions())
    process.send_signal(signal.SIGINT)
    process.wait()
    site.run(*command)
    assert versions() == {2}
    site.run(*command, "--unless-rotated-within", "0")
    assert versions() == {3}


def test_a_repeat_opens_no_second_approval_request(site):
    site.cluster()
    site.principal("mary", "instance:default", "Manager")
    site.run("policy", "set", "key:orders", "--operations", "RotateKey", "--approvers", 2, "--yes")
    first, second = (site.json("key", "rotate", "--ring", "default", "--yes", check=False)["waiting"] for _ in range(2))
    assert len(first) == 1
    assert first == second
