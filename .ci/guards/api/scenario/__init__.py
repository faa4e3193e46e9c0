"""A script that uses a running cluster the way programs written against a release do.

Add steps for new verbs and routes. The baseline refers to a step by its text, so change a step only together with
the command, and give that an upgrade step.
"""

from pathlib import Path

from harness import HarnessError

from guards.api import GuardError
from guards.api.cluster import development_cluster
from guards.api.facts import Facts
from guards.api.scenario import (
    access,
    aws_kms,
    benchmark,
    http_json,
    key_protect,
    keys,
    kmip,
    monitoring,
    operations,
    setup_plan,
    transit,
)
from guards.api.session import Session

AREAS = ("exit-codes", "http", "json", "metrics")

# Commands that no step runs to success, with the reason. The check fails for any other such command.
NOT_EXERCISED = {
    "conclave dev": "prints no JSON",
    "conclave kms-plugin": "prints no JSON",
    "conclave operator members clear-claim": "needs a claimed bucket; test_rehearsals.py checks its JSON",
    "conclave server": "prints no JSON",
}


def observe(programs: dict[str, Path], commands: Facts, work: Path) -> Session:
    """Runs the whole scenario in the directory `work`."""
    session = Session(programs["conclave"], commands, work)
    try:
        setup_plan.ceremony(session)
        operations.first_start(session)
        with development_cluster(session) as nodes:
            keys.instances(session)
            keys.lifecycle(session)
            keys.cryptography(session)
            keys.key_pairs(session)
            keys.derived_keys(session)
            keys.imports(session)
            access.principals(session)
            access.credentials(session)
            access.login_settings(session, nodes[0])
            http_json.calls(session, nodes[0])
            key_protect.calls(session, nodes[0])
            transit.calls(session, nodes[0])
            aws_kms.calls(session, nodes[0])
            kmip.migration(session, nodes[0])
            benchmark.reports(session, programs)
            operations.backups(session)
            operations.audit(session)
            access.approvals(session)
            access.bulk_request(session)
            access.manifest(session)
            operations.interruption(session)
            monitoring.observe(session, nodes)
            operations.sealing(session, nodes)
            operations.auto_unseal(session)
            operations.renewals(session)
            operations.recovery(session)
            survivor = operations.membership(session, nodes)
        operations.restore(session, survivor)
        operations.migration(session)
    except (GuardError, HarnessError, OSError) as error:
        session.problems.append(f"the scenario stopped early: {error}")
    return session


def unexercised(session: Session) -> list[str]:
    """Returns the commands whose JSON output the scenario has not seen."""
    usages = ((item, fact) for item, fact in session.commands.items.items() if item.endswith(" requires"))
    commands = {item.removesuffix(" requires") for item, fact in usages if "a subcommand" not in fact.values}
    leaves = {it for it in commands if it.startswith("conclave ")}
    return sorted(leaves - session.exercised - NOT_EXERCISED.keys())
