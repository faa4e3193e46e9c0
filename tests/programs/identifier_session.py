"""Finds the arguments that take an identifier in the help, and runs `identifier_commands.txt` with one form of each."""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from aws_support import Aws
from support import Site

STEPS = re.findall(r"^[^#\n].*", Path(__file__).with_name("identifier_commands.txt").read_text(), re.MULTILINE)
PLACEHOLDER = r"<([\w-]+) (\S+)>"
# The values, options and descriptions by which the help marks an identifier. All commands share one `--instance`.
IDENTIFIER = r"\b(KEY|RING|PRINCIPAL|INSTANCE|SCOPE)\b|--(key|ring|principal|for-instance|replace) "
DESCRIPTION = r"(?i)\b(name|alias) or ID|\bID or (name|alias)"
WAITS = 4


class Forms(NamedTuple):
    """How a session writes each kind of identifier, and the instance that its environment selects."""

    key: str
    ring: str
    principal: str
    instance: str
    selected: str


FORMS = [
    Forms("{name}", "{name}", "{name}", "{name}", "@@"),
    Forms("@@/{name}", "@@/{name}", "principal:{name}", "{id}", "default"),
    Forms("key:@@/{name}", "ring:@@/{name}", "{id}", "instance:{name}", "default"),
    Forms("@@/{id}", "@@/{id}", "principal:{id}", "instance:{id}", "default"),
    Forms("{id}", "{id}", "{id}", "{id}", ""),
    Forms("key:{id}", "ring:{id}", "{name}", "{name}", ""),
]


def arguments_in_help(site: Site) -> Iterator[tuple[str, str | int]]:
    """Yields the command, and the option or the position, of each argument that takes an identifier."""
    # The man pages have the help of all commands, and take only one run of the program.
    site.run("manual", "--man-pages", "man")

    for page in (site.directory / "man").rglob("conclave-*.1"):
        text = re.sub(r"\\f[BIR]|\\", "", page.read_text())
        command = re.search(r"SYNOPSIS\nconclave((?: [a-z][\w-]*)+)", text)[1].strip()
        arguments = re.findall(r"^\.TP\n([-<\[].*)\n(.*)", text, re.MULTILINE)
        positional = [usage for usage, _ in arguments if not usage.startswith("-")]

        for usage, description in arguments:
            if re.search(IDENTIFIER, usage) or re.search(DESCRIPTION, description):
                yield command, positional.index(usage) if usage in positional else re.search(r"--[\w-]+", usage)[0]


def is_in_session(command: str, argument: str | int) -> bool:
    before = rf"(?: [^-]\S*){{{argument}}}" if isinstance(argument, int) else f".* {argument}"
    return any(re.match(rf"(! )?{command}{before} \S*<>", re.sub(PLACEHOLDER, "<>", step)) for step in STEPS)


class Session:
    """Runs the steps in an instance of their own. The principal `max` approves whatever needs a second person."""

    def __init__(self, aws: Aws, instance: str, forms: Forms) -> None:
        self.aws = aws
        self.instance = instance
        self.forms = forms
        self.ids: dict[tuple[str, str], str] = {}

    def failures(self) -> Iterator[str]:
        for step in STEPS:
            filled = re.sub(PLACEHOLDER, lambda found: self.spelling(*found.groups()), step)
            line, _, expected = filled.replace("@@", self.instance).lstrip("+! ").partition(" => ")
            done = self.run(line, "@@" if step.startswith("+") else self.forms.selected)

            if done.returncode == WAITS:
                request = json.loads(done.stdout)["approval_request"]["id"]
                done = self.run(f"approval approve {request} --token-file max.token", "")
            if (done.returncode != 0) != step.startswith("!") or expected not in done.stdout:
                yield f"{line}: {done.stdout[:300]} {done.stderr[-300:]}"

    def run(self, line: str, selected: str = "@@") -> subprocess.CompletedProcess[str]:
        site = self.aws.site
        environment = site.environment | {"CONCLAVE_INSTANCE": selected.replace("@@", self.instance)}
        words = line.replace("@@", self.instance).split()
        return site.run(*words, "--yes", "-o", "json", env=environment, stdin=subprocess.DEVNULL, check=False)

    def json(self, line: str) -> dict:
        done = self.run(line)
        assert done.returncode == 0, f"{line}: {done.stdout}"
        return json.loads(done.stdout)

    def spelling(self, kind: str, name: str) -> str:
        if kind == "grant":
            return self.new_grant(name)
        if kind == "object":
            return self.json(f"key list --search {name}")["keys"][0]["id"]
        if kind.endswith("-name"):
            return getattr(self.forms, kind.removesuffix("-name")).format(name=name, id=name)
        if kind.endswith("-scope"):
            kind = kind.removesuffix("-scope")
            return f"{kind}:" + self.spelling(kind, name).removeprefix(f"{kind}:")

        return getattr(self.forms, kind).format(name=name, id=self.id_of(kind, name))

    def id_of(self, kind: str, name: str) -> str:
        if (kind, name) in self.ids:
            return self.ids[kind, name]

        if kind == "ring":
            [shown] = [ring for ring in self.json("key-ring list")["rings"] if ring["name"] == name]
        else:
            shown = self.json(f"{kind} show {name}")[kind]
        return self.ids.setdefault((kind, name), shown["id"])

    def new_grant(self, key: str) -> str:
        """Creates an AWS grant, and returns it as the table of `role list` prints it."""
        self.aws.site.environment["CONCLAVE_INSTANCE"] = self.instance
        self.json("principal create @@-owner --role Manager@instance:@@")
        owner, grantee = (self.aws.access_key(f"{self.instance}-{name}") for name in ("owner", "late"))

        arn = self.aws.client("sts", grantee).get_caller_identity()["Arn"]
        key_id = self.id_of("key", key)
        self.aws.client(credentials=owner).create_grant(KeyId=key_id, GranteePrincipal=arn, Operations=["Decrypt"])
        return re.search(r"aws-grant:[\w-]+", self.aws.site.run("role", "list", "--key", key_id).stdout)[0]
