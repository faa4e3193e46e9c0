"""An arm64 node, under qemu, in a cluster with two x86-64 nodes."""

import contextlib
import re

import pytest
from builds import ARM64_NODE
from support import Site, listens, node_configuration, wait

# Neoverse N1 is a common server processor.
EMULATED = ["qemu-aarch64", "-cpu", "neoverse-n1", "-L", "/usr/aarch64-linux-gnu", ARM64_NODE]
# Unoptimized and emulated, the node is too slow for the default timing on a busy machine.
TIMING = "[raft]\nheartbeat_ms = 2000\nelection_ms = 12000\n"
X86, ARM = 1, 3
# AWS-LC has different assembly code for each processor.
CIPHERS = ["aes-256-gcm-siv", "aes-256-gcm", "chacha20-poly1305", "aes-256-siv"]
SIGNATURES = ["ed25519", "ecdsa-p256", "ml-dsa-44"]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        site = Site(tmp_path_factory.mktemp("arm64"), cleanup)
        site.environment["CONCLAVE_TIMEOUT"] = "60s"
        site.cluster(2, extra=TIMING)
        site.principal("olga", "cluster", "Operator")
        join_arm64_node(site)
        yield site


def join_arm64_node(site):
    site.issue(ARM, site.ip(ARM))
    members(site, "add", ARM, "--token-out", "join.token")

    text = node_configuration("test", {ARM: site.ip(ARM)}, ARM, site.directory / f"data-{ARM}", site.directory / "pki")
    joining = f'join = "{site.ip(X86)}:7400"\njoin_token_file = "{site.directory}/join.token"'
    (site.directory / f"{ARM}.toml").write_text(re.sub("initial_members = .*", joining, text) + TIMING)
    site.spawn(f"node-{ARM}", *EMULATED, "server", "--config", f"{ARM}.toml")
    wait("the arm64 node listens", lambda: listens(site.ip(ARM), 7400))

    members(site, "promote", ARM, "--wait", "100s")
    site.unseal_all()


def members(site, *arguments, **options):
    return site.run("--token-file", "olga.token", "operator", "members", *arguments, **options)


def make_leader(site, node):
    """The cluster refuses a transfer while the node is slow to respond."""
    wait(f"node {node} leads", lambda: members(site, "transfer-leader", node, check=False).returncode == 0)


def nodes_at_one_index(site):
    """Returns the status of each node at the newest log index, or None if a node has not responded in time."""
    index = max(node["applied_index"] or 0 for node in site.json("status", check=False)["nodes"])
    nodes = site.json("status", "--at-index", index, check=False)["nodes"]
    return nodes if all(node["state_digest"] for node in nodes) else None


def through(site, node, *arguments, **options):
    return site.run("--addr", f"{site.ip(node)}:7400", *arguments, **options).stdout


@pytest.mark.parametrize("algorithm", CIPHERS)
def test_each_processor_decrypts_the_ciphertexts_of_the_other(site, algorithm):
    plaintext = "attack at dawn " * 100
    through(site, ARM, "key", "create", algorithm, "--algorithm", algorithm)

    for writer, reader in (X86, ARM), (ARM, X86):
        ciphertext = through(site, writer, "encrypt", algorithm, input=plaintext)
        assert through(site, reader, "decrypt", input=ciphertext) == plaintext


@pytest.mark.parametrize("algorithm", SIGNATURES)
def test_each_processor_verifies_the_signatures_of_the_other(site, algorithm):
    through(site, ARM, "key", "create", algorithm, "--algorithm", algorithm)

    for signer, verifier in (X86, ARM), (ARM, X86):
        signature = f"{algorithm}-{signer}.sig"
        through(site, signer, "sign", algorithm, "--out", signature, input="release")
        verify = ["--addr", f"{site.ip(verifier)}:7400", "verify", algorithm, signature]
        assert site.run(*verify, input="release", check=False).returncode == 0
        assert site.run(*verify, input="forgery", check=False).returncode == 1


def test_all_nodes_reach_the_same_state_digest_under_each_leader(site):
    digests = set()
    for leader in ARM, X86:
        make_leader(site, leader)
        through(site, leader, "key", "rotate", "orders")
        site.principal(f"app-{leader}", "key:orders", "Encrypter")

        nodes = wait("all nodes report a digest", lambda: nodes_at_one_index(site))
        assert [node["role"] for node in nodes] == ["voter"] * 3
        digest = nodes[0]["state_digest"]
        assert [node["state_digest"] for node in nodes] == [digest] * 3
        assert digest not in digests
        digests.add(digest)
