"""The conditions for a tagged release, the only build whose artifacts have the plain version."""

import re

from release import ROOT, VERSION, Program, is_repository, run


def check_checkout(tag: str) -> None:
    """Exits unless the checkout is exactly the release `tag`."""
    if tag != f"v{VERSION}":
        raise SystemExit(f"error: the tag is {tag}, but Cargo.toml has version {VERSION}, whose tag is v{VERSION}")
    if not re.search(rf"^## {re.escape(VERSION)}( |$)", (ROOT / "CHANGELOG.md").read_text("utf-8"), re.MULTILINE):
        raise SystemExit(f"error: CHANGELOG.md has no heading `## {VERSION}`; see RELEASING.md")
    if not is_repository():
        raise SystemExit(f"error: --tag needs git and a clone of the repository, which {ROOT} is not")
    if not run("git", "for-each-ref", "--points-at=HEAD", f"refs/tags/{tag}"):
        raise SystemExit(f"error: the checked-out commit does not have the tag {tag}; check out that tag")
    if changes := run("git", "status", "--porcelain"):
        raise SystemExit(f"error: the checkout differs from {tag}; build from a fresh clone\n{changes.rstrip()}")


def check_program(program: Program, is_tagged: bool, allows_debug: bool) -> None:
    """Exits unless the program is optimized, and that of a tagged release was built from the checked-out commit."""
    if program.is_debug and not allows_debug:
        advice = "omit --bin to build a release, or pass --allow-debug for a test"
        raise SystemExit(f"error: {program.path} is a debug build, which is not for production; {advice}")
    if not is_tagged:
        return

    commit = run("git", "rev-parse", "HEAD")[:12]
    if program.commit != commit:
        built = program.commit or "an unknown commit"
        raise SystemExit(f"error: {program.path} was built from {built}, but the tag is at {commit}; build it again")
