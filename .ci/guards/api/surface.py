"""Collects the facts of every area from one build."""

import tempfile
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from guards.api import commands, go_sdk, python_sdk, reasons, scenario, sdk
from guards.api.build import Build
from guards.api.facts import Facts
from guards.api.settings import Settings

AREAS = ("commands", "go", "python", "reasons", "sdk", "settings", *scenario.AREAS)


@dataclass
class Surface:
    """What a build offers to programs, apart from its protos."""

    facts: dict[str, Facts] = field(default_factory=dict)
    """By area."""
    problems: list[str] = field(default_factory=list)
    """Steps of the scenario that did not end as expected."""
    unexercised: list[str] = field(default_factory=list)
    """Commands that the scenario lacks."""


def observe(build: Build, areas: Collection[str], setting_samples: Collection[str] | None) -> Surface:
    """Observes `areas`. Without `setting_samples` the settings are discovered, which recording needs."""
    surface = Surface()
    with tempfile.TemporaryDirectory(prefix="conclave-api-") as name, ThreadPoolExecutor(2) as pool:
        work = {part: Path(name, part) for part in ("scenario", "sdk", "settings")}
        for directory in work.values():
            directory.mkdir()
        # The scenario mostly waits, so the other slow areas run beside it.
        pending = {}
        if "sdk" in areas:
            pending["sdk"] = pool.submit(sdk.observe, build, work["sdk"])
        if "settings" in areas:
            settings = Settings(build.programs["conclave"], work["settings"])
            pending["settings"] = (
                pool.submit(settings.observe, setting_samples) if setting_samples else pool.submit(settings.discover)
            )
        surface.facts["reasons"] = reasons.observe(build.source)
        if "go" in areas:
            surface.facts["go"] = go_sdk.observe(build.source)
        if "python" in areas:
            surface.facts["python"] = python_sdk.observe(build.source)
        if any(area in areas for area in ("commands", *scenario.AREAS)):
            surface.facts["commands"] = commands.observe(build.programs)
        if any(area in areas for area in scenario.AREAS):
            session = scenario.observe(build.programs, surface.facts["commands"], work["scenario"])
            surface.facts |= {area: session.facts[area] for area in scenario.AREAS}
            surface.problems, surface.unexercised = session.problems, scenario.unexercised(session)
        surface.facts |= {area: future.result() for area, future in pending.items()}
    return surface
