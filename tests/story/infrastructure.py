"""The keys that OpenTofu manages with the Vault provider, through the balancer."""

from pathlib import Path

from balancer import PORT
from staff import named_request
from terraform_support import Tofu
from vault_support import Server, client_environment

CONFIGURATION = Path(__file__).parent / "terraform/main.tf"


class Infrastructure:
    def __init__(self, hosts):
        token = (hosts.directory / "terraform.token").read_text().strip()
        server = Server(hosts.host, PORT, token, hosts.directory / "pki/ca.pem")
        self.tofu = Tofu(hosts, "vault", client_environment(hosts, server), {"main.tf": CONFIGURATION.read_text()})
        self.variables = {"chapters": ["first"], "exportable": []}

        self.tofu.apply(**self.variables)

    def check(self, chapter):
        """The plan is empty, a new key can be added, and the secrets of all chapters decrypt."""
        self.tofu.assert_empty_plan(**self.variables)

        self.variables["chapters"].append(chapter)
        assert "2 added, 0 changed, 0 destroyed" in self.tofu.apply(**self.variables).stdout

        state = self.tofu.instances()
        for name in self.variables["chapters"]:
            assert state[f'data.vault_transit_decrypt.secret["{name}"]']["plaintext"] == f"secret of {name}"

    def make_exportable(self, key, approvers):
        """Under dual control, the first run fails and names a request."""
        self.variables["exportable"].append(key)
        done = self.tofu.apply(check=False, **self.variables)
        assert done.returncode == 1

        approvers.approve(named_request(done))
        self.tofu.apply(**self.variables)
