"""Starts PyKMIP's own server, which accepts the certificates of the site's CA."""

import json
import os
import signal
import sys
from pathlib import Path

from kmip_support import PORT
from support import listens, wait

# The last part of its address.
PYKMIP = 100


def pykmip_server(site, policies=None, identity=None, cleanup=None):
    cert, key = identity or site.issue(PYKMIP, site.host)
    (site.directory / "policies").mkdir(exist_ok=True)
    if policies:
        (site.directory / "policies/site.json").write_text(json.dumps(policies))
    (site.directory / "server.conf").write_text(
        f"[server]\nhostname={site.host}\nport={PORT}\ncertificate_path={cert}\nkey_path={key}\nauth_suite=TLS1.2\n"
        f"ca_path={site.directory}/pki/ca.pem\npolicy_path={site.directory}/policies\nlogging_level=WARNING\n"
        f"database_path={site.directory}/pykmip.db\n"
    )
    program = Path(sys.executable).with_name("pykmip-server")
    server = site.spawn("pykmip", "setsid", program, "-f", "server.conf", "-l", site.directory / "server.log")
    # It starts processes of its own.
    (cleanup or site.cleanup).callback(os.killpg, server.pid, signal.SIGKILL)
    wait("PyKMIP listens", lambda: listens(site.host, PORT))
    return server
