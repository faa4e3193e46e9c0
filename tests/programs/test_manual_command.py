"""`conclave manual` has every page of docs/, and every page that a message, an alert or a deployment file names."""

import json
import re
import subprocess
from pathlib import Path

from support import CONCLAVE

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
# A page's name, or the path of its file, with an optional section. Placeholders such as PAGE are in capitals.
REFERENCE = re.compile(r"(?:conclave manual |runbook: )([a-z][\w/#-]*(?:\.md[\w#-]*)?)")


def manual(*arguments):
    """Runs the command outside the checkout and without a cluster, and returns its JSON."""
    done = subprocess.run([CONCLAVE, "manual", *arguments, "-o", "json"], cwd="/", env={}, capture_output=True)
    return json.loads(done.stdout)


def test_the_program_lists_every_page():
    paths = [str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md") if path.name != "SUMMARY.md"]
    names = [path.removesuffix(".md").removesuffix("/README") for path in paths]
    assert sorted(it["page"] for it in manual()["pages"]) == sorted(names)


def test_a_page_has_the_text_of_its_file_without_the_hidden_steps():
    source = (DOCS / "operations/install.md").read_text()
    printed = manual("operations/install")["text"]
    assert "<!-- env:" in source and "<!--" not in printed
    plain = [line for line in source.splitlines() if "](" not in line and "<!--" not in line]
    assert set(plain) <= set(printed.splitlines())


def test_a_search_result_can_be_printed():
    best = manual("--search", "stolen", "shares")["matches"][0]["page"]
    assert manual(best)["page"] == "ceremonies/lost-shares"


def test_every_page_that_is_named_exists():
    places = ["crates", "deploy", "docs", "proto", "sdk", "README.md"]
    command = ["git", "grep", "-I", "-z", "--untracked", "-E", "conclave manual|runbook:", "--", *places]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    named = {name: line.split("\0")[0] for line in lines for name in REFERENCE.findall(line)}
    assert "operations/certificates" in named and "docs/operations/monitoring.md#alerts" in named
    assert {name: file for name, file in named.items() if "error" in manual(name)} == {}
