"""Records a release under tests/api/, and checks a build against all recorded releases."""

from collections.abc import Collection
from pathlib import Path

from guards import ROOT
from guards.api import GuardError, exceptions, protos, reasons, surface
from guards.api.build import Build
from guards.api.exceptions import Difference
from guards.api.facts import Facts

DIRECTORY = ROOT / "tests/api"
AREAS = tuple(sorted(("protos", *surface.AREAS)))


def record(build: Build, release: str) -> None:
    """Writes the baseline of a release."""
    found = surface.observe(build, AREAS, None)
    problems = found.problems + [f"no step of the scenario runs `{command}`" for command in found.unexercised]
    if problems:
        raise GuardError("\n".join(["nothing was recorded; fix .ci/guards/api/scenario/ first:", *problems]))
    reasons.correct(found.facts["reasons"], found.facts["json"])
    protos.record(build.source, DIRECTORY / release)
    for area, facts in found.facts.items():
        (DIRECTORY / release / f"{area}.txt").write_text(facts.dump())


def check(build: Build, areas: Collection[str]) -> list[str]:
    """Returns everything in `areas` that a release offered and the build does not, apart from the exceptions."""
    releases = sorted(path for path in DIRECTORY.iterdir() if path.is_dir())
    if not releases:
        raise GuardError(f"{DIRECTORY} has no baseline")
    samples = {sample for release in releases for sample in load(release, "settings").items}
    now = surface.observe(build, areas, samples)
    found = []
    for release in releases:
        for area in areas:
            if area == "protos":
                messages = protos.differences(build.source, release)
            else:
                messages = list(load(release, area).differences(now.facts[area]))
            found += [Difference(release.name, area, message) for message in messages]
    accepted = exceptions.parse((DIRECTORY / "exceptions.toml").read_text())
    problems = now.problems + [f"no step runs `{command}`" for command in now.unexercised]
    return exceptions.failures(found, accepted, areas) + [f"scenario: {problem}" for problem in problems]


def load(release: Path, area: str) -> Facts:
    """Reads one file of a baseline."""
    return Facts.parse((release / f"{area}.txt").read_text())
