"""A real API server stores Secrets through the plugin. `KUBE_APISERVERS` lists the programs, separated by colons."""

import base64
import contextlib
import json
import os
import re
from pathlib import Path

import pytest
from api_server import ApiServer
from support import CONCLAVE, Site, stop, wait

SECRETS = "/api/v1/namespaces/default/secrets"
HEALTH = "/healthz/kms-providers"
ENCRYPTION = Path(__file__).parents[2] / "deploy/kubernetes/encryption.yaml"


def b64(text):
    return base64.b64encode(text.encode()).decode()


@pytest.fixture
def site(tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        yield Site(tmp_path_factory.mktemp("site"), cleanup)


@pytest.mark.parametrize("program", os.environ["KUBE_APISERVERS"].split(":"))
def test_every_secret_is_read_after_rotation_failover_seal_and_restart(site, program):
    site.cluster(3)
    socket, config, written = site.directory / "kms.sock", site.directory / "encryption.yaml", []
    config.write_text(ENCRYPTION.read_text().replace("/run/conclave-kms/kms.sock", str(socket)))
    site.spawn("plugin", CONCLAVE, "kms-plugin", "--socket", socket, "--key", "orders", environment=site.environment)
    server = ApiServer(site.directory / "kubernetes", site.host, program)
    site.cleanup.callback(server.stop)

    def write():
        """Creates a Secret, and returns the key version that etcd has for it."""
        name = f"secret-{len(written)}"
        secret = {"metadata": {"name": name}, "data": {"password": b64(f"password of {name}")}}
        status, body = server.send("POST", SECRETS, secret)
        assert status == 201, body
        written.append(name)
        query = json.dumps({"key": b64(f"/registry/secrets/default/{name}")}).encode()
        [found] = json.load(server.opener.open(f"{server.etcd}/v3/kv/range", query))["kvs"]
        stored = base64.b64decode(found["value"])
        assert stored.startswith(b"k8s:enc:kms:v2:conclave:") and b"password" not in stored
        return int(re.search(rb"[0-9a-f-]{36}/(\d+)", stored)[1])

    def check_all():
        for name in written:
            status, body = server.send("GET", f"{SECRETS}/{name}")
            assert status == 200 and json.loads(body)["data"] == {"password": b64(f"password of {name}")}, body

    def is_healthy():
        return server.send("GET", HEALTH)[0] == 200

    server.start(config)
    assert [write() for _ in range(20)] == [1] * 20

    site.run("key", "rotate", "orders")
    wait("the new version is used", lambda: is_healthy() and write() == 2)
    check_all()

    leader = site.json("status")["cluster"]["leader"]
    site.nodes[leader].kill()
    # A new server has no cached seed, so it must get each from the two remaining nodes.
    server.start(config)
    assert write() == 2
    check_all()

    site.start(leader)
    site.run("operator", "seal", "--yes")
    wait("the provider reports the seal", lambda: "SEALED" in server.send("GET", HEALTH)[1])
    check_all()
    server.start(config, until="/livez/ping")
    assert server.send("GET", f"{SECRETS}/{written[0]}")[0] != 200

    site.unseal()
    wait("the server recovers", lambda: is_healthy() and server.send("GET", "/readyz")[0] == 200, seconds=180)
    assert write() == 2
    check_all()
    server.start(config)
    check_all()


def test_only_a_change_of_the_key_makes_a_secret_stale(site):
    site.cluster()
    site.run("key", "create", "other")
    socket, config = site.directory / "kms.sock", site.directory / "encryption.yaml"
    config.write_text(ENCRYPTION.read_text().replace("/run/conclave-kms/kms.sock", str(socket)))
    server = ApiServer(site.directory / "kubernetes", site.host, os.environ["KUBE_APISERVERS"].split(":")[0])
    site.cleanup.callback(server.stop)
    revisions = []
    # Nothing writes the Secret while the key is `other`, so it still has the first ID when `orders` returns.
    for key in "orders", "orders", "other", "orders", "orders":
        command = [CONCLAVE, "kms-plugin", "--socket", socket, "--key", key]
        plugin = site.spawn("plugin", *command, environment=site.environment)
        if key == "other":
            wait("the other key is used", lambda: (site.directory / "plugin.log").read_text().count("is usable") == 3)
        else:
            server.start(config)
            server.send("POST", SECRETS, {"metadata": {"name": "kept"}, "data": {"password": b64("hunter2")}})
            # The server skips a write that changes nothing, unless the stored key ID is outdated.
            status, body = server.send("PUT", f"{SECRETS}/kept", json.loads(server.send("GET", f"{SECRETS}/kept")[1]))
            assert status == 200 and json.loads(body)["data"] == {"password": b64("hunter2")}, body
            revisions.append(json.loads(body)["metadata"]["resourceVersion"])
        stop(plugin)
    assert revisions[0] == revisions[1] != revisions[2] == revisions[3]
