"""A key's group may have access only if the node has that group to itself. These tests need root."""

import os

import pytest
from support import CONCLAVE

# Debian's account `games` is in this group.
SHARED, PRIVATE = 60, 4711


@pytest.mark.parametrize(
    ("group", "mode", "groups_of_node", "is_credential", "is_accepted"),
    [
        (PRIVATE, 0o440, [PRIVATE], False, True),
        (PRIVATE, 0o440, [], False, False),
        (SHARED, 0o440, [SHARED], False, False),
        (SHARED, 0o440, [], True, True),
        (SHARED, 0o460, [], True, False),
    ],
)
def test_group_access(site, group, mode, groups_of_node, is_credential, is_accepted):
    site.configure()
    key = site.directory / "pki/node-1.key"
    os.chown(key, 0, group)
    key.chmod(mode)
    environment = {"CREDENTIALS_DIRECTORY": str(key.parent)} if is_credential else {}
    options = {"check": False, "env": environment, "extra_groups": groups_of_node}
    checked = site.execute(CONCLAVE, "server", "--config", "1.toml", "--check-config", **options)
    assert (checked.returncode == 0, "gives other users access" in checked.stderr) == (is_accepted, not is_accepted)
