"""The people who sign approvals, and those who hold shares."""

import re

APPROVAL_REQUIRED = 4
REQUEST = re.compile(r"approval\s+(?:approve|show)\s+([0-9a-f-]{36})")


class Approvers:
    """The two people `on_duty` sign each request. `executed` has the signers of each request that has run, by ID."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.on_duty = ("mary", "eve")
        self.executed = {}

    def create_signing_key(self, name):
        """The auditor gets the public key from its owner, in the file `trusted`."""
        self.hosts.execute("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", name)
        with (self.hosts.directory / "trusted").open("a") as trusted:
            trusted.write(f"{name} {(self.hosts.directory / f'{name}.pub').read_text()}")

    def request(self, *command, by):
        """Runs a command that must wait for approval, and returns the ID of its request."""
        done = self.hosts.run(*command, by=by, check=False)
        assert done.returncode == APPROVAL_REQUIRED, done.stdout + done.stderr
        return named_request(done)

    def sign(self, request, name, **options):
        return self.hosts.run("approval", "approve", request, "--sign-key", name, "--yes", by=name, **options)

    def state(self, request):
        return self.hosts.json("approval", "show", request, by="mary")["approval_request"]["state"]

    def approve(self, request):
        for name in self.on_duty:
            assert self.state(request) == "open"
            self.sign(request, name)

        assert self.state(request) == "executed"
        self.executed[request] = self.on_duty

    def change(self, *command, by):
        """Requests a change, has it approved, and returns the ID of the request."""
        request = self.request(*command, by=by)
        self.approve(request)
        return request


def named_request(done):
    """Returns the one request that a command's output tells its user to have approved."""
    requests = set(REQUEST.findall(done.stdout + done.stderr))
    assert len(requests) == 1, done.stdout + done.stderr
    return requests.pop()


class Custodians:
    """The holders of one set of shares. Each has a personal age key, and runs commands without a credential."""

    THRESHOLD = 2

    def __init__(self, hosts, folder, names):
        self.hosts, self.folder, self.names = hosts, folder, names
        for name in names:
            if not (hosts.directory / f"{name}.key").exists():
                hosts.execute("age-keygen", "-o", f"{name}.key")

    def recipients(self):
        return [self.hosts.execute("age-keygen", "-y", f"{name}.key").stdout.strip() for name in self.names]

    def share_options(self):
        """Returns the options with which `init` and `rekey start` create these shares."""
        return [f"--threshold={self.THRESHOLD}", *(f"--recipient={recipient}" for recipient in self.recipients())]

    def share(self, name):
        return [f"--share-file={self.folder}/share-{self.names.index(name) + 1}.age", f"--identity={name}.key"]

    def act(self, name, *command, **options):
        return self.hosts.run("operator", *command, *self.share(name), **options)

    def meet(self, *command):
        """A threshold of custodians run the command, one after the other."""
        for name in self.names[: self.THRESHOLD]:
            self.act(name, *command)
