"""The command line of `.ci/api`."""

import argparse
import sys
from pathlib import Path

from guards import ROOT
from guards.api import GuardError, baselines
from guards.api.build import build


def main() -> int:
    """Returns 0 if all is compatible, 1 for differences, and 2 if the guard could not run."""
    parser = argparse.ArgumentParser(prog=".ci/api", description="Compare this checkout with earlier releases.")
    parser.add_argument("--only", nargs="+", choices=baselines.AREAS, default=baselines.AREAS, help="areas to check")
    parser.add_argument("--record", metavar="RELEASE", help="add a release, such as 0.2.0, to the baseline")
    parser.add_argument(
        "--source", metavar="DIR", type=Path, default=ROOT, help="another checkout to build and observe"
    )
    parser.add_argument("--release-build", action="store_true", help="observe the release build, not the debug build")
    arguments = parser.parse_args()
    try:
        if arguments.record:
            baselines.check_name(arguments.record, arguments.source)
        built = build(arguments.source.resolve(), is_release=arguments.release_build)
        if arguments.record:
            added = baselines.record(built, arguments.record)
            print(f"api: recorded {arguments.record}, which adds {added} facts to {baselines.DIRECTORY}")
            return 0
        failures = baselines.check(built, arguments.only)
    except GuardError as error:
        print(f"api: {error}", file=sys.stderr)
        return 2
    if failures:
        advice = "api: failed; restore these items, or see docs/operations/upgrade.md#compatibility"
        print(*failures, advice, sep="\n", file=sys.stderr)
        return 1
    print(f"api: passed ({', '.join(arguments.only)})")
    return 0


if __name__ == "__main__":
    sys.exit(main())
