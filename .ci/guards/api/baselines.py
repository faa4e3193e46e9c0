"""Adds a release to the baseline in tests/api/, and checks a build against that baseline."""

import re
import tomllib
from collections.abc import Collection
from pathlib import Path

from guards import ROOT
from guards.api import GuardError, exceptions, protos, reasons, surface
from guards.api.build import Build
from guards.api.exceptions import Difference
from guards.api.facts import Facts
from guards.api.history import History

DIRECTORY = ROOT / "tests/api"
AREAS = tuple(sorted(("protos", *surface.AREAS)))
# The releases before 0.2.0 all have the version 0.1.0, and are named by their commits.
COMMIT = re.compile(r"[0-9a-f]{7,40}")
# The section of an area that no release has yet. The first release with that area replaces it.
UNRELEASED = "unreleased"


class Baseline:
    """A directory with one file of facts for each area, the newest release's protos, and the exceptions."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.histories = {path.stem: History.parse(path.read_text()) for path in sorted(directory.glob("*.txt"))}
        """By area."""
        names = dict.fromkeys(name for history in self.histories.values() for name in history.sections)
        self.releases = [name for name in names if name != UNRELEASED]
        """Oldest first."""
        self.accepted = exceptions.parse((directory / "exceptions.toml").read_text())

    def add(self, release: str, source: Path, facts: dict[str, Facts]) -> int:
        """Adds the protos of the checkout `source` and the facts of each area, and returns the number of new facts."""
        if release not in self.releases[:-1]:
            self.replace_protos(source)
        if release not in self.releases:
            self.releases.append(release)
        added = 0
        for area, found in facts.items():
            history = self.histories.setdefault(area, History())
            if UNRELEASED in history.sections and not found.items:
                continue
            history.sections = {name: history.sections.get(name, []) for name in self.releases}
            added += history.add(release, found)
            (self.directory / f"{area}.txt").write_text(history.dump())
        return added

    def replace_protos(self, source: Path) -> None:
        """Refuses protos that break the present ones, because the check could no longer see that afterwards."""
        if self.releases and (failures := self.failures(source, {}, ["protos"])):
            raise GuardError("\n".join(["nothing was recorded; restore these items first:", *failures]))
        protos.record(source, self.directory)

    def failures(self, source: Path, facts: dict[str, Facts], areas: Collection[str]) -> list[str]:
        """Returns everything in `areas` that a release offered and the checkout does not, apart from the exceptions."""
        found = []
        for area in areas:
            if area == "protos":
                found += [Difference(self.releases[-1], area, it) for it in protos.differences(source, self.directory)]
            else:
                found += [Difference(name, area, it) for name, it in self.history(area).differences(facts[area])]
        return exceptions.failures(found, self.accepted, areas)

    def history(self, area: str) -> History:
        """Returns the facts of an area, which must have some."""
        if area not in self.histories or not self.histories[area].items():
            raise GuardError(f"{self.directory / area}.txt is missing or has no facts; restore it from Git")
        return self.histories[area]


def check_name(release: str, source: Path) -> None:
    """Fails unless `release` is the version of the checkout `source`, or a commit."""
    manifest = source / "Cargo.toml"
    if not manifest.is_file():
        raise GuardError(f"{manifest} does not exist; --source must name a checkout of Conclave")
    version = tomllib.loads(manifest.read_text())["workspace"]["package"]["version"]
    if release != version and not COMMIT.fullmatch(release):
        raise GuardError(f"cannot record {release}: {manifest} has the version {version}; use --record {version}")


def record(build: Build, release: str) -> int:
    """Adds a release to the baseline, and returns the number of new facts."""
    found = surface.observe(build, AREAS, None)
    problems = found.problems + [f"no step of the scenario runs `{command}`" for command in found.unexercised]
    if problems:
        raise GuardError("\n".join(["nothing was recorded; fix .ci/guards/api/scenario/ first:", *problems]))
    reasons.correct(found.facts["reasons"], found.facts["json"])
    return Baseline(DIRECTORY).add(release, build.source, found.facts)


def check(build: Build, areas: Collection[str]) -> list[str]:
    """Returns the build's differences from the baseline, and the problems of the scenario."""
    baseline = Baseline(DIRECTORY)
    now = surface.observe(build, areas, baseline.history("settings").items())
    problems = now.problems + [f"no step runs `{command}`" for command in now.unexercised]
    return baseline.failures(build.source, now.facts, areas) + [f"scenario: {problem}" for problem in problems]
