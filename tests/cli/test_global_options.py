"""Runs every command, and compares what each global option does with what the CLI's table declares.

A unit test of `conclave-server` checks that the table has every command and every global option.
"""

import base64
import json
import re
import shutil
import subprocess
import uuid
from functools import reduce
from pathlib import Path

from support import FULL, Site

HERE = Path(__file__).parent
TABLE = HERE / "../../crates/clients/cli/src/options/table.txt"
USAGE, WAITS = 2, 4
# For each connection option, a value that must make a command fail, and a part of the error.
UNUSABLE = {
    "token-file": ("absent.token", "absent.token"),
    "addr": ("nonsense", "nonsense"),
    "client-cert": ("absent.pem", "client"),
}
# The columns with checks of their own. For `timeout`, only the refusal is checked.
OTHER_COLUMNS = ("instance", "request-id", "reason", "output", "timeout")
# This session stops these commands before they reach the option.
NOT_REACHED = {
    ("kms-plugin", "instance"): "needs a request from Kubernetes",
    ("kms-plugin", "request-id"): "needs a request from Kubernetes",
    ("migrate kmip", "instance"): "needs another KMIP server",
    ("operator drill", "request-id"): "needs a second site, as in test_remedies.py",
    ("operator accept-time", "request-id"): "needs a jump of the clock",
    ("operator accept-time", "reason"): "needs a jump of the clock",
}


def read_table():
    (_, headings), *rows = (line.split("|") for line in TABLE.read_text().splitlines() if "|" in line)
    return {name.strip(): dict(zip(headings.split(), cells.split(), strict=True)) for name, cells in rows}


def with_options(line, options):
    """Returns the words of `line`, in which `options` replace any earlier values."""
    for name, value in options.items():
        line = re.sub(rf" --{name} \S+", "", line) + f" --{name} {value}"
    return line.split()


def ending(done):
    """Returns the exit code, and the reason of the error if there is one."""
    return done.returncode, re.findall(r'"reason":"([A-Z_]+)"', done.stdout)[:1] if done.returncode else []


class Session:
    """Runs commands, and collects their differences from the table."""

    def __init__(self, site: Site):
        self.site = site
        self.problems = []
        self.requests = {}
        self.without_json = tuple(f"{name} " for name, row in read_table().items() if row["output"] == "no")

    def run(self, line, options):
        words = with_options(line, options if line.startswith(self.without_json) else {"output": "json"} | options)
        return self.site.run(*words, "--yes", check=False, stdin=subprocess.DEVNULL)

    def expect(self, holds, line, problem, done):
        if not holds:
            self.problems.append(f"{line}: {problem}: {done.stdout[:300]} {done.stderr[-300:]}")

    def expect_used(self, is_used, line, option, done):
        is_excused = any(line.startswith(command) and option == name for command, name in NOT_REACHED)
        self.expect(is_used or is_excused, line, f"--{option} is unused", done)

    def check(self, line, row, fails=False):
        """Runs `line` with values that must stop it, and then once to its end."""
        self.check_connection(line, row)
        elsewhere = self.run(line, {"instance": "nowhere"}) if row["instance"] in ("lookup", "narrow") else None

        # An option that is declared to have no effect gets an unusable value.
        options = {name: value for name, (value, _) in UNUSABLE.items() if row[name] != "yes"}
        options |= {"request-id": uuid.uuid4(), "reason": "testing", "timeout": "60s", "instance": "nowhere"}
        self.check_refusals(line, row, {"output": "json"} | options)
        kept = {name: value for name, value in options.items() if row[name] in ("yes", "-")}
        done = self.run(line, kept)

        self.expect((done.returncode not in (0, WAITS)) == fails, line, f"exit code {done.returncode}", done)
        if elsewhere:
            is_used = ending(elsewhere) != ending(done) or "nowhere" in elsewhere.stdout
            self.expect_used(is_used, line, "instance", elsewhere)
        self.expect(done.stdout.startswith("{") == (row["output"] == "yes"), line, "--output differs", done)
        # The refusal of any call is recorded with its request ID.
        if not fails or row["request-id"] == "yes":
            self.requests[str(options["request-id"])] = (line, row, done)
        return done

    def check_connection(self, line, row):
        used = [name for name in UNUSABLE if row[name] == "yes"]
        if not FULL:
            # One function builds a client from all of these options, and the other checks may already need that client.
            needs_client = row["request-id"] == "yes" or row["instance"] != "no"
            used = [] if needs_client else used[:1]

        for name in used:
            value, error = UNUSABLE[name]
            done = self.run(line, {name: value})
            self.expect_used(error in done.stdout + done.stderr, line, name, done)

    def check_refusals(self, line, row, options):
        declared = [name for name in options if row[name] == "no"] + ["instance"] * (row["instance"] == "compare")

        for name in declared if FULL else declared[:1]:
            done = self.run(line, {name: options[name]})
            is_refused = done.returncode == USAGE and f"--{name}" in done.stdout + done.stderr
            self.expect_used(is_refused, line, name, done)

    def check_audit_log(self):
        """The log must have the request ID of exactly the commands that declare to use it."""
        records = self.site.json("audit", "list", "--limit", 5000)["records"]
        recorded = {record["request_id"] for record in records}
        succeeded = {record["request_id"] for record in records if not record["reason"]}
        key_uses = {record["request_id"] for record in records if record["node"]}

        for request, (line, row, done) in self.requests.items():
            if row["request-id"] == "yes":
                self.expect_used(request in recorded, line, "request-id", done)
            else:
                self.expect(request not in succeeded, line, "--request-id has an effect", done)
            if row["reason"] == "yes" and request not in key_uses:
                is_used = done.returncode != USAGE and "--reason was not recorded" not in done.stderr
                self.expect_used(is_used, line, "reason", done)


def test_every_command_does_with_the_global_options_what_the_table_declares(site):
    site.cluster(extra=f'[notice]\nallow = ["{site.host}/32"]')
    site.environment["XDG_CONFIG_HOME"] = str(site.directory / "config")
    (site.directory / "claims.json").write_text('{"sub": "ann"}')
    (site.directory / "hook.secret").write_bytes(b"whsec_" + base64.b64encode(bytes(range(32))))
    (site.directory / "planned").mkdir()
    (site.directory / "manifest.toml").write_text('[[key]]\nname = "from-manifest"\n')
    shutil.copy(HERE / "../fixtures/cluster.toml", site.directory / "planned")
    unchecked = read_table()
    assert set(unchecked["status"]) == {*UNUSABLE, *OTHER_COLUMNS}, "add a check for the new column"
    session = Session(site)
    values = {"host": site.host, "node": site.environment["CONCLAVE_ADDR"]}

    for step in re.findall(r"^[^#\n].*", (HERE / "every_command.txt").read_text(), re.MULTILINE):
        line, _, kept = step.lstrip("+! ").format(**values).partition(" => ")
        if step.startswith("+"):
            done = session.run(line, {})
            session.expect(done.returncode in (0, WAITS), line, "failed", done)
        else:
            [command] = [name for name in unchecked if f"{line} ".startswith(f"{name} ")]
            done = session.check(line, unchecked.pop(command), fails=step.startswith("!"))
        if kept:
            name, path = kept.split()
            assert done.returncode in (0, WAITS), f"{line}: {done.stdout}"
            values[name] = reduce(dict.get, path.split("."), json.loads(done.stdout))
    session.check_audit_log()

    assert not session.problems, "\n".join(session.problems)
    assert not unchecked, "add these commands to every_command.txt"

    # The checks notice a command that only claims to use the options.
    for claimed in ("key create", "status"):
        session.check("manual tutorial", read_table()[claimed])
    session.check_audit_log()
    unused = set(re.findall(r"--(\S+) is unused", str(session.problems)))
    assert unused >= {"token-file", "instance", "request-id", "reason"}


def test_an_option_that_a_mode_would_ignore_is_refused(site):
    site.environment["CONCLAVE_ADDR"] = "nonsense"

    for line, ignored in [
        ("operator snapshot verify absent --identity absent --s3-region north", "--identity"),
        ("operator retire --data-dir absent --yes --s3-region north", "the --s3 options"),
        ("operator drill --without-site north --identity absent", "--identity"),
        (f"operator drill --share-file absent --request-id {uuid.uuid4()}", "--request-id"),
        ("operator members add 4 --member 5f0c2a9e7b1d8c3f --witness", "--witness"),
        (f"key rotate --ring billing --request-id {uuid.uuid4()}", "--request-id"),
        ("key import --wrapped-file absent --params absent --passphrase-file absent", "--passphrase-file"),
        ("data-key orders --bytes 16 --wrapped-out wrapped --public-out public", "--public-out"),
        (f"manifest diff absent --request-id {uuid.uuid4()}", "--request-id"),
        ("--instance shop principal create app", "--instance"),
        ("bench --dir absent --keys 2000 --warm-up 1 --token-file absent", "--warm-up"),
    ]:
        done = site.run(*line.split(), check=False)
        assert done.returncode == USAGE and re.search(f"{ignored} ha(s|ve) no effect", done.stderr), done.stderr
