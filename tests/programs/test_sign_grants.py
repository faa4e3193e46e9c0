"""Tools that sign a nonce or the time work under a policy on `Sign`, and never more often than was approved."""

import pytest
from pkcs11_support import MODULE, Token
from support import FULL, read
from vault_support import Server, client_environment, kill_leader

USES = 3


def ssh_keygen(site, token):
    site.run("key", "public-key", "ca", "--format", "ssh", "--out", "ca.pub")
    site.execute("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "ann")

    def sign():
        if token.run("ssh-keygen", "-D", MODULE, "-s", "ca.pub", "-I", "ann", "ann.pub", check=False).returncode:
            return False
        # OpenSSH verifies a certificate when it reads it.
        return "Signing CA: ECDSA" in site.execute("ssh-keygen", "-L", "-f", "ann-cert.pub").stdout

    return sign


def cosign(site, token):
    site.run("role", "bind", "Verifier", "--principal", "app", "--scope", "key:ca")
    follower = next(node for node in site.nodes if node != site.json("status")["cluster"]["leader"])
    server = Server(site.ip(follower), 7400, read(site.directory / "app.token").strip(), site.directory / "pki/ca.pem")
    site.run("key", "public-key", "ca", "--out", "ca.pub")

    def run(*arguments):
        command = ["cosign", *arguments, "--bundle", "bundle", "1.toml"]
        return site.execute(*command, env=client_environment(site, server), check=False).returncode == 0

    def sign():
        offline = ["-y", "--use-signing-config=false", "--tlog-upload=false"]
        return run("sign-blob", "--key", "hashivault://ca", *offline) and run(
            "verify-blob", "--key", "ca.pub", "--insecure-ignore-tlog"
        )

    return sign


@pytest.mark.parametrize("tool", [ssh_keygen, *([cosign] if FULL else [])])
def test_one_approval_permits_its_number_of_signatures_across_a_leader_change(site, tool):
    token = Token(site, nodes=3)
    site.add_key("ca", "ecdsa-p256")
    approver = site.principal("mary", "cluster", "KeyAdmin")
    sign = tool(site, token)
    site.run("policy", "set", "key:ca", "--operations=Sign", f"--grant-uses={USES}", "--grant-for=10m", "--yes")

    assert [sign(), sign()] == [False, False]
    [request] = site.json("approval", "list", "--state=open")["requests"]
    assert f"up to {USES} signatures of any messages" in request["description"]
    for person in ([], [f"--token-file={approver}"]):
        site.run(*person, "approval", "approve", request["id"], "--yes")

    assert sign()
    kill_leader(site)
    # A change returns once the others have elected a leader.
    site.run("key", "create", "after-the-election", "--timeout=60s")
    assert [sign() for _ in range(USES)] == [True] * (USES - 1) + [False]
