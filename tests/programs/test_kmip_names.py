"""What operators and clients see of the rule that a name leads to one key."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor

from kmip_support import Client, creation, named, refuses, secret_registration, start

NAME = "-Bob's $disk"


def test_a_name_leads_to_one_key_through_repeated_scripts_and_an_undone_deletion(site):
    start(site)
    client = Client(site)

    def create(*options, name=NAME, check=True):
        return site.run("-o", "json", "kmip", "create", "--ring", "kmip-db", *options, "--", name, check=check)

    def id_of(done):
        return json.loads(done.stdout)["key"]["id"]

    def search():
        return {key["id"] for key in site.json("key", "list", "--search", "bob's")["keys"]}

    with ThreadPoolExecutor(3) as pool:
        runs = [*pool.map(lambda _: create(), range(3)), create()]
    [old] = {id_of(done) for done in runs}
    assert sum("nothing was created" in done.stderr for done in runs) == 3
    assert client.locate(named(NAME)) == [old] and search() == {old}
    refuses(f"INVALID_FIELD.*{old}", client.new, creation(named(NAME)))

    client.new(secret_registration(b"password", named("login")))
    for done, difference in [
        (create("--not-exportable", check=False), "it is exportable"),
        (create(name="login", check=False), "not an AES-256 key"),
    ]:
        assert done.returncode != 0 and difference in done.stdout

    site.run("key", "delete", old, "--yes")
    replaced = create()
    new = id_of(replaced)
    assert f"the deleted key {old}" in replaced.stderr
    assert "will be without the name" in site.run("key", "cancel-deletion", old).stderr
    warning = site.run("key", "enable", old).stderr
    assert "came back without its name" in warning and "came back" in site.run("key", "show", old).stdout
    assert client.locate(named(NAME)) == [new] and search() == {old, new}
    assert new in site.run("kmip", "name", "add", old, "--", NAME, check=False).stderr

    # The printed commands work as they are, and can be repeated.
    for command in 2 * warning.partition("run: ")[2].split(" && "):
        site.run(*shlex.split(command)[1:])
    assert client.locate(named(NAME)) == [old] and search() == {old}
    assert client.get(new) != client.get(old)
    assert site.json("kmip", "name", "duplicates") == {"duplicates": []}
