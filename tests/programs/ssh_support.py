"""OpenSSH keys, an agent, and the software security key of OpenSSH's own tests."""

import tempfile
from pathlib import Path

from support import wait

# From Debian's package `openssh-tests`.
SK_PROVIDER = "/usr/lib/openssh/regress/misc/sk-dummy/sk-dummy.so"


def create_key(site, name, kind, *options):
    """Writes the files `NAME` and `NAME.pub`."""
    site.environment["SSH_SK_PROVIDER"] = SK_PROVIDER
    site.execute("ssh-keygen", "-q", "-t", kind, "-N", "", "-f", name, *options)


def start_agent(site):
    # The site's directory can be too long for the path of a socket.
    socket = Path(site.cleanup.enter_context(tempfile.TemporaryDirectory())) / "agent"
    site.spawn("ssh-agent", "ssh-agent", "-D", "-a", socket, "-P", SK_PROVIDER)
    wait("the agent listens", socket.exists)
    site.environment["SSH_AUTH_SOCK"] = str(socket)
