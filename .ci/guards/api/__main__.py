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
    parser.add_argument("--record", metavar="RELEASE", help="write the baseline tests/api/RELEASE instead of checking")
    parser.add_argument(
        "--source", metavar="DIR", type=Path, default=ROOT, help="another checkout to build and observe"
    )
    arguments = parser.parse_args()
    try:
        built = build(arguments.source.resolve())
        if arguments.record:
            baselines.record(built, arguments.record)
            print(f"api: recorded {baselines.DIRECTORY / arguments.record}")
            return 0
        failures = baselines.check(built, arguments.only)
    except GuardError as error:
        print(f"api: {error}", file=sys.stderr)
        return 2
    if failures:
        advice = "api: failed; restore these items, or see docs/reference/compatibility.md"
        print(*failures, advice, sep="\n", file=sys.stderr)
        return 1
    print(f"api: passed ({', '.join(arguments.only)})")
    return 0


if __name__ == "__main__":
    sys.exit(main())
